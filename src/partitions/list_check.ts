/**
 * Checks each partition's membership once in a process.
 *
 * @module
 */
import { BrokerError } from "../errors.ts";
import type { PartitionList } from "./list.ts";
import { checkMembership, type WithBroker, WrongListError } from "./membership.ts";

/**
 * Rejects if the partition is down or belongs to another list. Returns the requests that it took to find out.
 */
export type Verify = (name: string) => Promise<number>;

const NEW_STORE =
  "This partition has a new broker. If it had jobs before, they are in the old one: check its URL, or run eddy move";

export function verifier(
  list: PartitionList,
  withBroker: WithBroker,
  warn: (text: string, partition: string) => void,
): Verify {
  const verdicts = new Map<string, WrongListError | "verified">();
  const started = new Map<string, Promise<number>>();

  const check = async (name: string): Promise<number> => {
    let requests = 0;
    try {
      const isNew = await checkMembership(list, name, (other, work) =>
        withBroker(other, async (broker) => {
          const before = broker.requests;
          return await work(broker).finally(() => (requests += broker.requests - before));
        }).catch((error: unknown) => {
          if (other !== name && error instanceof BrokerError)
            error.message = `The first use of partition ${name} needs partition ${other}. ${error.message}`;
          throw error;
        }),
      );
      if (isNew) warn(NEW_STORE, name);
    } catch (error) {
      if (error instanceof WrongListError) verdicts.set(name, error);
      throw error;
    }
    verdicts.set(name, "verified");
    return requests;
  };

  return (name) => {
    const verdict = verdicts.get(name);
    if (verdict !== undefined) return verdict === "verified" ? Promise.resolve(0) : Promise.reject(verdict);
    // Only calls that are made together share a check. A later one may belong to another invocation of a
    // Worker.
    const checking = started.get(name) ?? check(name);
    started.set(name, checking);
    void Promise.resolve().then(() => started.delete(name));
    return checking;
  };
}
