/**
 * Lets other clients act between the requests of one NATS client.
 *
 * @module
 */
import type { BrokerQueue } from "../../src/broker.ts";
import { gated } from "./nats_tap.ts";
import type { natsWorkers } from "./nats_workers.ts";

type Nats = ReturnType<typeof natsWorkers>;
type Queue = Required<BrokerQueue>;

/**
 * Makes a call on a new connection. Returns its result, and how many requests it took.
 *
 * @param meanwhile runs before each request, and gets its number and its text.
 */
export async function interrupted<T>(
  nats: Nats,
  name: string,
  call: (queue: Queue) => Promise<T>,
  meanwhile: (request: number, text: string) => Promise<unknown>,
) {
  let requests = 0;
  let isCalling = false;
  const openWebSocket = gated(async (text) => {
    if (isCalling && text.includes("PUB ")) await meanwhile(requests++, text);
  });
  const queue = await nats.open(name, {}, { openWebSocket });
  isCalling = true;
  const result = await call(queue).finally(() => {
    isCalling = false;
  });
  return { result, requests };
}

export interface Race<A, B> {
  first(queue: Queue): Promise<A>;
  second(queue: Queue): Promise<B>;
  check(first: A, second: B): Promise<void>;
}

/** Runs `second` before each request of `first` in turn, and then after it. Each try has a new queue. */
export async function atEveryMoment<A, B>(nats: Nats, prepare: (queue: Queue) => Promise<Race<A, B>>) {
  for (let moment = 0, isInTime = true; isInTime; moment += 1) {
    const queue = await nats.open(`race-${crypto.randomUUID()}`);
    const { first, second, check } = await prepare(queue);
    let running: Promise<B> | undefined;
    const { result } = await interrupted(nats, queue.name, first, async (request) => {
      if (request !== moment) return;
      running = second(queue);
      await running.catch(() => {});
    });
    isInTime = running !== undefined;
    await check(result, await (running ?? second(queue)));
  }
}
