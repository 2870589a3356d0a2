/**
 * Checks each partition's membership once in a process.
 *
 * @module
 */
import type { PartitionList } from "./list.ts";
import { checkMembership, type WithBroker, WrongListError } from "./membership.ts";

/** Rejects if the partition is down or belongs to another list. Returns the requests that it took to find out. */
export type Admit = (name: string) => Promise<number>;

export function admission(list: PartitionList, withBroker: WithBroker): Admit {
  const verdicts = new Map<string, WrongListError | "admitted">();
  const started = new Map<string, Promise<number>>();

  const check = async (name: string): Promise<number> => {
    let requests = 0;
    try {
      await checkMembership(list, name, (other, work) =>
        withBroker(other, async (broker) => {
          const before = broker.requests;
          return await work(broker).finally(() => (requests += broker.requests - before));
        }),
      );
    } catch (error) {
      if (error instanceof WrongListError) verdicts.set(name, error);
      throw error;
    }
    verdicts.set(name, "admitted");
    return requests;
  };

  return (name) => {
    const verdict = verdicts.get(name);
    if (verdict !== undefined) return verdict === "admitted" ? Promise.resolve(0) : Promise.reject(verdict);
    // Only calls that are made together share a check. A later one may belong to another invocation of a Worker.
    const checking = started.get(name) ?? check(name);
    started.set(name, checking);
    void Promise.resolve().then(() => started.delete(name));
    return checking;
  };
}
