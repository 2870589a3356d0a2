/**
 * The methods of `jobs.for(key)`. They seem to cover one customer, but a partition holds many.
 *
 * @module
 */
import { InvalidOptionError } from "../../../src/errors.ts";
import type { RunQuery } from "../../../src/producer/run_queries.ts";
import { METHOD_NAMES, METHODS, type MethodName } from "../methods.ts";
import type { ProducerMethods } from "../producer/lazy_producer.ts";

const GUARDED: readonly MethodName[] = METHOD_NAMES.filter((name) => METHODS[name].covers !== "named");

export function forOneKey<Methods extends ProducerMethods>(partition: Methods, key: string): Methods {
  const guarded = async (name: MethodName, args: unknown[]): Promise<unknown> => {
    const { covers } = METHODS[name];
    if (covers === "queue")
      throw new InvalidOptionError(
        `jobs.for(key).${name} would cover other customers too. Use the filter key, or loop over jobs.partitions`,
      );
    if (covers === "matches" && !args.some(isFilter))
      throw new InvalidOptionError(
        `jobs.for(key) does not select one customer's runs, so ${name} would cover other customers too. Add the filter ${name === "retryNow" ? "key" : "key or tag"}, or loop over jobs.partitions`,
      );
    const result: unknown = await Reflect.apply(partition[name], partition, args);
    return covers === "keys" ? (result as { key: string }[]).filter((one) => one.key === key) : result;
  };
  return {
    ...partition,
    ...Object.fromEntries(GUARDED.map((name) => [name, (...args: unknown[]) => guarded(name, args)])),
  };
}

function isFilter(argument: unknown): boolean {
  const { key, tag }: RunQuery = Object(argument);
  return key !== undefined || tag !== undefined;
}
