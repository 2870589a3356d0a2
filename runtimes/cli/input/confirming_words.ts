/**
 * Writes the command line that carries out a destructive action.
 *
 * @module
 */

import type { RunFilter } from "../../../src/job/list/types.ts";
import { shownMoment } from "../output/printable.ts";

/**
 * Returns the given arguments with fixed times and --yes. A broker's password is replaced by a placeholder.
 */
export function confirmingWords(
  queues: readonly string[],
  flags: { readonly broker: string | undefined },
  { since, until }: RunFilter,
): string[] {
  const time = (at: number | undefined) => (at === undefined ? undefined : shownMoment(at));
  const broker = flags.broker?.replace(/(?<=\/\/[^:/]*:).*(?=@)|(?<=password=)[^&]*/gi, "PASSWORD");
  const fixed = { ...flags, broker, since: time(since), until: time(until), yes: true };
  const words = Object.entries<unknown>(fixed).flatMap(([name, given]) =>
    [given].flat().flatMap((value) => {
      if (typeof value !== "string") return value === true ? [`--${name}`] : [];
      return value.startsWith("-") ? [`--${name}=${value}`] : [`--${name}`, value];
    }),
  );
  return queues.some((name) => name.startsWith("-")) ? [...words, "--", ...queues] : [...queues, ...words];
}
