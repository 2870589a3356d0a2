/**
 * `limit`: sets, removes and shows the limits of single keys.
 *
 * @module
 */
import { ID } from "../../../src/job/enqueue/new_jobs.ts";
import { checkFlag, UsageError } from "../input/flags.ts";
import { limitedKeyLine, limitsOf } from "../output/limits.ts";
import { printable } from "../output/printable.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  name: "limit",
  isForWholeQueue: true,
  summary: "Give one key a limit of its own, or show these limits",
  about: `The limit replaces the key's earlier one, and outlasts deploys. If you leave out --running or --rate, the queue's
\`limits.perKey\` applies in its place. Without --key, shows the keys that have a limit.`,
  flags: {
    key: { kind: "text", value: "KEY", help: "the key to limit" },
    running: { kind: "count", unit: "jobs", least: 1, help: "the most jobs of the key that run at once" },
    rate: { kind: "count", unit: "jobs", least: 1, help: "the most jobs of the key that start in --per" },
    per: { kind: "duration", help: "the period of --rate, such as 1s or 1m" },
    remove: { kind: "switch", help: "remove the key's limit" },
  },
  makes: ({ flags }) => flags.key !== undefined && !flags.remove,
  check({ flags: { key, running, rate, per, remove } }) {
    const hasLimit = (running ?? rate) !== undefined;
    if ((rate === undefined) !== (per === undefined))
      throw new UsageError("Use --rate and --per together, as in --rate 100 --per 1m");
    if (key === undefined) {
      if (hasLimit || remove) throw new UsageError("Missing flag: --key");
      return;
    }
    checkFlag("key", ID, key);
    if (hasLimit === remove) throw new UsageError("With --key, use --running or --rate, or else --remove");
  },
  async run({ queue, io, print }, { flags: { key, running, rate: jobs, per: perMs, remove, json } }) {
    if (key === undefined) {
      const { limits } = await queue.keys();
      if (json || limits.length === 0) print(`No key of ${queue.name} has a limit of its own`, { limits });
      else for (const one of limits) io.out(printable(limitedKeyLine(one)));
      return 0;
    }
    const limit = { running, rate: jobs && perMs ? { jobs, perMs } : undefined };
    await queue.limitKey(key, limit);
    const which = `key ${key} of ${queue.name}`;
    print(remove ? `Removed the limit of ${which}` : `Limited ${which} to ${limitsOf(limit)}`, {
      key,
      ...limit,
    });
    return 0;
  },
});
