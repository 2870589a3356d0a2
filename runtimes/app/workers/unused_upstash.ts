/**
 * Warns if the binding `EDDY_QUEUE` wins over Upstash's variables, which choose Redis on every other host.
 *
 * @module
 */
import { consoleLog, harmless } from "../../platform/workers/console_log.ts";
import type { ObjectClass } from "../host.ts";
import type { Settings } from "../options/options.ts";
import { env, namespaceOf } from "./host.ts";

const WARNING =
  "UPSTASH_REDIS_REST_URL is set, but jobs go to the Durable Objects of EDDY_QUEUE. To use Redis, set " +
  'EDDY_BROKER to that URL. To keep the objects without this warning, set EDDY_BROKER to ""';

/** Returns a class whose first object in each isolate gives the warning. */
export function warningOfUpstash(base: ObjectClass, settings: Settings): ObjectClass {
  let isChecked = false;
  return class extends base {
    constructor(...given: ConstructorParameters<ObjectClass>) {
      super(...given);
      if (isChecked) return;
      isChecked = true;
      const hasChosen = settings.partitions !== undefined || env.EDDY_BROKER !== undefined;
      if (!hasChosen && env.UPSTASH_REDIS_REST_URL && namespaceOf(settings) !== undefined)
        harmless(settings.log ?? consoleLog)("warn", WARNING, {});
    }
  };
}
