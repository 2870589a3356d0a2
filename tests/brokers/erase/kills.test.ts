// needs: redis, postgres, nats
/** The caller of an erase dies again and again, each time later. The last repeat must still find everything. */
import { expect, test } from "bun:test";
import { wrapQueue } from "../../../adapters/kit/wrap_queue.ts";
import { createJobs } from "../../../runtimes/app/mod.ts";
import { sized } from "../../support/sized.ts";
import { startOn } from "./hosts.ts";
import { PROOF_MS, prove } from "./proof.ts";
import { createShop } from "./shop.ts";

const never = new Promise(() => {});

/** Returns a broker whose caller dies with its nth request, or once a request has deleted a job. */
function dyingBroker(host, nth: number, die: () => void) {
  const broker = host.connect();
  const open = broker.queue.bind(broker);
  let left = nth;
  const around = async (method, call) => {
    if (left-- <= 0) return never;
    const isLast = left === 0;
    const reply = await call();
    const hasDeleted = (method === "forget" && reply) || (method === "changeRefs" && reply.length > 0);
    if (!isLast && !hasDeleted) return reply;
    left = 0;
    die();
    return never;
  };
  return Object.assign(broker, { queue: (...args) => wrapQueue(open(...args), () => ({}), around) });
}

/** A method of NATS takes many requests, so this caller dies with the nth write to its socket. */
function dyingNats(host, nth: number, die: () => void) {
  let left = nth;
  return host.connect({
    onWarning() {},
    openWebSocket(url) {
      const socket = new WebSocket(url);
      const send = socket.send.bind(socket);
      socket.send = (data) => {
        if (left-- > 0) send(data);
        if (left === 0) die();
      };
      return socket;
    },
  });
}

test.each([
  ["SQLite", dyingBroker, sized(40, 1)],
  ["NATS", dyingNats, sized(100, 11)],
  ...sized(
    [],
    [
      ["Redis", dyingBroker, 1],
      ["Postgres", dyingBroker, 1],
    ],
  ),
])(
  "%s",
  async (name, connect, stride) => {
    await using host = await startOn(name);
    let kills = 0;
    await prove(host, async () => {
      // An erase reads the other customer's results too. If they kept growing, no repeat might reach the end.
      await host.pauseRepeats("south");
      for (let nth = stride; ; nth += stride) {
        const death = Promise.withResolvers();
        const broker = connect(host, nth, () => death.resolve({ isIncomplete: true }));
        const jobs = createJobs({ ...createShop().options, broker: () => broker });
        const { isIncomplete } = await Promise.race([jobs.erase({ key: "north" }), death.promise]);
        broker.close().catch(() => {});
        if (!isIncomplete) return host.resumeChain("south");
        kills += 1;
      }
    });
    expect(kills).toBeGreaterThan(2);
  },
  sized(PROOF_MS, 3_600_000),
);
