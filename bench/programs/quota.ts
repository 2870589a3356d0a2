/**
 * Runs the guide's page on quotas under load: a backlog with a few heavy jobs, and a trickle of urgent jobs and
 * runs. It exits with 1 unless under 1 % of the calls are refused, and at least 85 % of the quota is used.
 *
 * `bun bench/programs/quota.ts [Redis NATS] [--runner worker|cron|paid] [--jobs 1000] [--minute 60]`.
 * `--minute` is the provider's minute in seconds. `paid` is the object of `EDDY_DRAINS`.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { BROKERS, type Setup } from "../../tests/hosts/busy/deploy.ts";
import { type ProviderCall, QUOTA } from "../../tests/package/guide/provider.ts";
import { startQuotaApp } from "../../tests/package/guide/quota.ts";
import { choose } from "../support/choices.ts";
import { printColumns } from "../support/table.ts";

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    runner: { type: "string", default: "worker" },
    jobs: { type: "string", default: "1000" },
    minute: { type: "string", default: "60" },
  },
});
const minuteMs: number = 1_000 * Number(flags.minute);

const textOf = (name: string, tokens = 700): string => name.padEnd(tokens, ".");

/**
 * Returns the share of the refilled tokens that did not lapse because the quota was full. So neither the full
 * quota at the start nor the reserve at the end counts, and short backlogs compare with long ones.
 */
function shareUsed(calls: readonly ProviderCall[]): number {
  let [left, refilled, lapsed, filledAt] = [QUOTA.tokens, 0, 0, calls[0]!.at];
  for (const { tokens, at } of calls) {
    const refill = (QUOTA.tokens * (at - filledAt)) / minuteMs;
    refilled += refill;
    lapsed += Math.max(0, left + refill - QUOTA.tokens);
    left = Math.min(QUOTA.tokens, left + refill) - tokens;
    filledAt = at;
  }
  return 1 - lapsed / refilled;
}

async function measure(setup: Setup): Promise<Record<string, number>> {
  await using app = await startQuotaApp(setup, minuteMs);
  const backlog = Array.from({ length: Number(flags.jobs) }, (_, n) => ({
    body: textOf(`summary ${n}`, n % 33 === 16 ? 15_000 : 400 + ((n * 37) % 600)),
  }));
  await app.call("pauseQueue", "summaries");
  while (backlog.length > 0) await app.call("enqueueMany", "summaries", backlog.splice(0, 250));
  await app.call("resumeQueue", "summaries");

  const enqueuedAt = new Map<string, number>();
  const pending: Promise<unknown>[] = [app.cron()];
  const cron = setInterval(() => pending.push(app.cron()), minuteMs);
  const trickle = setInterval(() => {
    const text = textOf(`reply ${enqueuedAt.size}`);
    enqueuedAt.set(text, Date.now());
    pending.push(app.call("enqueue", "replies", text));
    if (enqueuedAt.size % 2 === 0) pending.push(app.call("enqueue", "articles", text));
  }, minuteMs / 10);
  while ((await app.left("summaries")) > 0) await Bun.sleep(500);
  clearInterval(trickle);
  while ((await app.left("replies")) + (await app.left("articles")) > 0) await Bun.sleep(500);
  clearInterval(cron);
  await Promise.all(pending);

  const { calls } = app.provider;
  const accepted = calls.filter(({ isRefused }) => !isRefused);
  const busy = accepted.slice(0, accepted.findLastIndex(({ texts }) => texts[0]?.startsWith("summary")) + 1);
  const used = shareUsed(busy);
  const refused = calls.length - accepted.length;
  const waits = accepted
    .flatMap(({ texts: [text = ""], at }) => (enqueuedAt.has(text) ? at - enqueuedAt.get(text)! : []))
    .sort((a, b) => a - b);
  if (refused >= 0.01 * calls.length || used < 0.85) process.exitCode = 1;
  return {
    calls: calls.length,
    "refused calls": refused,
    "repeated calls": accepted.length - new Set(accepted.flatMap(({ texts }) => texts)).size,
    failures: (await app.failures()).length,
    "tokens used, %": 100 * used,
    "an urgent job's wait, p95, ms": waits[Math.floor(0.95 * waits.length)] ?? 0,
  };
}

const [brokers, runners] = choose([...positionals, flags.runner], BROKERS, ["worker", "cron", "paid"]);
const columns: [string, Record<string, number>][] = [];
for (const broker of brokers)
  for (const runner of runners)
    columns.push([`${broker} ${runner}`, await measure({ broker, runner, workers: 2, roundTripMs: 20 })]);
printColumns(columns);
