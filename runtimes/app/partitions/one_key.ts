/**
 * The methods of `jobs.for(key)`. They act for one customer, in a broker that holds many.
 *
 * @module
 */

import { InvalidOptionError } from "../../../src/errors.ts";
import { forCustomer } from "../../../src/job/customers.ts";
import type { RunQuery } from "../../../src/producer/run_queries.ts";
import { METHOD_NAMES, METHODS, type MethodName } from "../methods.ts";
import type { ProducerMethods } from "../producer/lazy_producer.ts";

export function forOneKey<Methods extends ProducerMethods>(partition: Methods, key: string): Methods {
  const call = async (name: MethodName, args: unknown[]): Promise<unknown> => {
    const { covers } = METHODS[name];
    if (covers === "named") args[0] = forCustomer(args[0], key);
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
    ...Object.fromEntries(METHOD_NAMES.map((name) => [name, (...args: unknown[]) => call(name, args)])),
    with: (transaction: object) => forOneKey(partition.with(transaction), key),
  };
}

function isFilter(argument: unknown): boolean {
  const { key, tag }: RunQuery = Object(argument);
  return key !== undefined || tag !== undefined;
}
