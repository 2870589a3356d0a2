/**
 * `erase`: removes all that Eddy stores for a key.
 *
 * @module
 */

import { ID } from "../../../src/job/enqueue/new_jobs.ts";
import { type BulkPage, type BulkResult, withPage } from "../../../src/job/list/types.ts";
import { counted } from "../../../src/util/counted.ts";
import { defineCommand, FAILED_HELP } from "../command.ts";
import { confirmingWords } from "../input/confirming_words.ts";
import { checkFlag, UsageError } from "../input/flags.ts";
import type { Io } from "../output/io.ts";
import { printable, printableJson, shellWord } from "../output/printable.ts";
import { QUEUE_FLAGS } from "../queue_command.ts";
import type { CallApi } from "../store/api.ts";
import { withStore } from "../store/with_store.ts";

/** The exit code if something of the key may be left. */
const INCOMPLETE = 3;

export default defineCommand({
  name: "erase",
  args: "--key KEY",
  summary: "Erase all that Eddy stores for a key",
  about: `Stops the key's work in every queue. Then it removes the key's jobs, results, runs, messages, schedules and
alerts, and its limit and pause. This cannot be undone, so without --yes it only prints the command that does so.

Runs end only in a worker. It names what it has kept, such as a run whose undo has failed. It cannot reach jobs that
never got the key, logs, or the broker's backups and free disk space.`,
  exits: {
    0: "success",
    1: FAILED_HELP,
    [INCOMPLETE]: "something of the key may be left; repeat the command",
  },
  flags: {
    key: { kind: "text", value: "KEY", help: "the key to erase" },
    yes: { kind: "switch", help: "carry out the erase" },
    ...QUEUE_FLAGS,
  },
  inEveryPartition: () => true,
  async run(context, { flags, positionals }) {
    if (positionals.length > 0)
      throw new UsageError("Too many arguments: erase covers every queue, and takes --key");
    if (flags.key === undefined) throw new UsageError("Missing --key: expected the key to erase");
    const key = checkFlag("key", ID, flags.key);
    const { io, shell } = context;
    if (flags.yes) {
      const all = { names: [], ifAbsent: "list" } as const;
      return await withStore(context, flags, all, ({ call }) => erase(call, key, io, flags.json));
    }
    const command = `${shell.start.any} erase ${confirmingWords([], flags, {}).map(shellWord).join(" ")}`;
    const plan = `This erases all data of key ${printable(key)}, in every queue, and cannot be undone`;
    io.out(
      flags.json
        ? printableJson({ key, command })
        : `${plan}. Nothing has changed yet. To go on:\n${command}`,
    );
    return 0;
  },
});

/** Returns the exit code. Prints the result so far also if a request fails. */
async function erase(call: CallApi, key: string, io: Io, json: boolean): Promise<number> {
  let all: BulkResult = { changed: 0, refused: [] };
  let cursor: string | undefined;
  const summary = (): string => `Erased ${counted(all.changed, "item")}, ${all.refused.length} kept`;
  const print = (): void => {
    io.out(json ? printableJson({ key, ...all }) : summary());
    for (const { queue, id, reason } of all.refused) io.err(printable(`Kept ${queue} ${id}: ${reason}`));
  };
  do {
    const page = await call<BulkPage>("/erase", { expects: "changed", body: { key, cursor } }).catch(
      (error) => {
        if (cursor === undefined) throw error;
        all = { ...all, isIncomplete: true };
        print();
        io.err("The erase has stopped before its end. It is safe to repeat the command");
        throw error;
      },
    );
    all = withPage(all, page);
    cursor = page.cursor;
    io.progress(summary());
  } while (cursor !== undefined);
  print();
  if (!all.isIncomplete) return 0;
  io.err("The erase is incomplete. Repeat the command when the key's remaining work has ended");
  return INCOMPLETE;
}
