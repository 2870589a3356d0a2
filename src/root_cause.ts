/**
 * Finds the error at the end of a chain of causes. Database clients and SDKs wrap the one that explains a
 * failure. The dashboard imports this file too.
 *
 * @module
 */

import { withoutSecrets } from "./error_secrets.ts";

const MAX_CAUSES = 5;
const CAUSED_BY = "\nCaused by: ";

interface Link {
  readonly name?: unknown;
  readonly message: string;
}

/** Returns an error's causes, outermost first. They may be errors, or their stored copies. Never throws. */
export function causesOf(thrown: unknown): Link[] {
  const causes: Link[] = [];
  try {
    const error = Object(thrown);
    const first = error.cause ?? (error.message ? undefined : error.errors?.[0]);
    for (let link = first; link && causes.length < MAX_CAUSES; link = link.cause) {
      const { name, message = typeof link === "string" ? link : "" } = link;
      // A host with several addresses has one error for each, and no message of its own.
      const text: unknown = message || link.errors?.[0]?.message;
      if (typeof text !== "string") break;
      causes.push({ name, message: text });
    }
  } catch {
    // Handlers can throw objects whose getters throw.
  }
  return causes;
}

/** Returns the first line of an error, as lists keep it. */
export function errorLine(error: string): string {
  return (error.trimStart().split("\n", 1)[0] as string).slice(0, 200).toWellFormed();
}

/** Returns the line of the root cause, if the error's own first line is not that. */
export function rootCause(thrown: unknown): string | undefined {
  const root = causesOf(thrown).at(-1);
  const text = messageInJson(root ?? thrown) ?? root?.message;
  return text && errorLine(withoutSecrets(text));
}

/**
 * Returns `email: Invalid input` for an error whose message is indented JSON, as Zod's is. The first line of
 * that ends in a bracket. A stored message may be cut anywhere, so only the first of each field is parsed.
 */
function messageInJson(error: unknown): string | undefined {
  try {
    const text = (error as Link).message;
    if (!/^.*[[{]\n/.test(text)) return undefined;
    // Each field has a line of its own, so a text ends at the line's last quote.
    const message = /"message": (".*")/.exec(text)?.[1];
    const path = /"path": (\[[^[\]]*\])/.exec(text)?.[1] ?? "[]";
    return message && [JSON.parse(path).join("."), JSON.parse(message)].filter(Boolean).join(": ");
  } catch {
    // Handlers can throw anything.
    return undefined;
  }
}

/** Adds the root cause to an error's text, unless its first line has it. Cuts the text to make room. */
export function withCause(text: string, thrown: unknown, maxLength: number): string {
  const cause = rootCause(thrown);
  if (!cause || text.split("\n", 1)[0]?.slice(0, maxLength).includes(cause)) return text;
  const room = maxLength - CAUSED_BY.length - cause.length;
  return (text.length > room ? `${text.slice(0, room - 1)}…` : text) + CAUSED_BY + cause;
}

/** Returns the line that says why something has failed, from a text of {@linkcode withCause}. */
export function causeIn(text: string): string {
  const at = text.lastIndexOf(CAUSED_BY);
  return errorLine(at < 0 ? text : text.slice(at + CAUSED_BY.length));
}

/** Returns only the first line of each error in a text or a stack, and the frames. */
export function firstLines(text: string): string {
  const [first, ...rest] = text.trimStart().split("\n");
  return [first, ...rest.filter((line) => /^(Caused by: |\s+at \S.*(:\d+|\))$)/.test(line))].join("\n");
}
