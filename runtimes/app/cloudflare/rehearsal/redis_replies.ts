/**
 * The fixed replies of Redis in a rehearsal. The scripts in `adapters/redis/scripts` describe their fields.
 *
 * @module
 */
import { STAND_INS, type WithStandIns } from "../../../../adapters/kit/stand_ins.ts";
import type { RedisStandIns } from "../../../../adapters/redis/http/broker.ts";
import { ENQUEUE, EXCHANGE, OPEN, SURVEY } from "../../../../adapters/redis/scripts/mod.ts";
import type { Stage } from "./stage.ts";

const RECORD = '000000000001|1|0|0|1|t|rehearsal|\n{"text":""}';
const INFO = ["evicted_keys:0", "maxmemory_policy:noeviction"];
/** The place of the number of settled leases among the arguments of `EXCHANGE`. */
const SETTLED_LEASES_AT = 3;

type RehearsedOptions = { url: string; token: string; onWarning(): void } & WithStandIns<RedisStandIns>;

/** Returns the options of a broker whose queue has one job. */
export function rehearsedRedis(stage: Stage): RehearsedOptions {
  const records = [RECORD];
  const resultOf = (script: unknown, args: readonly unknown[]): unknown => {
    if (script === SURVEY) return ["busy"];
    if (script === OPEN) return ["ok", "generation", ...INFO, "", "aof_enabled:1", ""];
    if (script === ENQUEUE) return ["ok", "generation", "0", "aof_enabled:1"];
    if (script !== EXCHANGE) return undefined;
    const settled = Array(Number(args[SETTLED_LEASES_AT])).fill("D");
    return ["ok", settled, "", "", "", -1, records.splice(0), "", "|", []];
  };
  const request: RedisStandIns["request"] = <T>({ body }: { body?: unknown }) =>
    new Promise<{ result?: T; error?: string }>((resolve) => {
      const [command, script, keyCount, ...rest] = body as unknown[];
      // A digest does not say which script it stands for, so the client has to send the text.
      const isDigest = command === "evalsha";
      const args = rest.slice(Number(keyCount));
      stage.soon(() => resolve(isDigest ? { error: "NOSCRIPT" } : { result: resultOf(script, args) as T }));
    });
  return {
    url: "https://rehearsal.invalid",
    token: "rehearsal",
    onWarning() {},
    [STAND_INS]: { request, randomId: stage.randomId },
  };
}
