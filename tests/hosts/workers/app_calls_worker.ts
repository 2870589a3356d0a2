/** An app whose object records its calls. Each route takes the name of a queue, which has its own object. */
import { withEnv } from "cloudflare:workers";
import { createJobs, queue } from "../../../runtimes/app/cloudflare.ts";
import { DurableObjectBroker, type ObjectNamespace } from "../../../runtimes/cloudflare/mod.ts";
import type { ObjectAnswer, ObjectCall } from "../../../runtimes/cloudflare/objects/queue/protocol.ts";

interface Env {
  readonly EDDY_QUEUE: ObjectNamespace;
}

export interface Calls {
  readonly verbs: string[];
  /** The calls that have not returned. */
  open: number;
}

/** The queues whose jobs may finish. */
const released = new Set<string>();
const gated = (name: string) =>
  queue<number>(name).handle(
    async (job) => {
      while (!released.has(name)) await new Promise((resolve) => setTimeout(resolve, 5));
      for (let line = 0; line < job.body; line += 1) await job.write(`line ${line}\n`);
      return "finished";
    },
    { keepDone: {} },
  );
const queues = ["hear", "result", "stream", "left", "earlier", "restart"].map(gated);
const options = { queues, log: () => {}, streamSecret: "a secret that is long enough for streams" };
const jobs = createJobs(options);

const brokers: DurableObjectBroker[] = [];
const observed = createJobs({
  ...options,
  broker(env) {
    brokers.push(new DurableObjectBroker({ namespace: (env as unknown as Env).EDDY_QUEUE }));
    return brokers.at(-1)!;
  },
});

export class Queues extends jobs.QueueObject {
  readonly #calls: Calls = { verbs: [], open: 0 };

  override async eddy(call: ObjectCall): Promise<ObjectAnswer> {
    this.#calls.verbs.push(call.verb);
    this.#calls.open += 1;
    const isUnknown = call.queue === "earlier" && call.verb === "watchJob";
    const answer = await super.eddy(isUnknown ? { ...call, verb: "unknown" as never } : call);
    this.#calls.open -= 1;
    return answer;
  }

  async calls(): Promise<Calls> {
    return this.#calls;
  }

  async finish(name: string): Promise<void> {
    released.add(name);
  }

  async restart(): Promise<void> {
    (this as unknown as { ctx: { abort(): void } }).ctx.abort();
  }
}

const waiting: (() => void)[] = [];

async function route(request: Request, env: Env): Promise<unknown> {
  const [, action, name = "", count = "0"] = new URL(request.url).pathname.split("/");
  const target = queue<number>(name);
  const object = () => env.EDDY_QUEUE.get(env.EDDY_QUEUE.idFromName(name)) as Queues;
  const many = () =>
    Promise.all(Array.from({ length: Number(count) }, (_, index) => jobs.enqueue(target, index)));
  const watch = async (onChange: () => void) => {
    const broker = new DurableObjectBroker({ namespace: env.EDDY_QUEUE });
    const opened = broker.queue(name, { leaseMs: 30_000, requestTimeoutMs: 5_000, dedupeWindowMs: 0 });
    await opened.open();
    return { broker, watch: await opened.watchJob!("a", { endsOnly: true, forMs: 60_000, onChange }) };
  };
  switch (action) {
    case "calls":
      return await object().calls();
    case "finish":
      return await object().finish(name);
    case "enqueue":
      return await jobs.enqueue(target, Number(count), { id: "a" });
    case "result":
      return await jobs.result(target, "a");
    case "stream":
      return await jobs.stream(new Request(`http://app/?token=${await jobs.streamToken(target, "a")}`));
    case "leave":
      return (await watch(() => {})).watch.isPolling?.();
    case "hear": {
      await jobs.enqueue(target, 0, { id: "a" });
      const changed = Promise.withResolvers<void>();
      const watching = await watch(changed.resolve);
      await object().finish(name);
      await changed.promise;
      const isPolling = watching.watch.isPolling?.();
      return { isPolling, state: (await jobs.find(target, "a"))?.state, requests: watching.broker.requests };
    }
    case "restart": {
      const changed = Promise.withResolvers<void>();
      const watching = await watch(changed.resolve);
      const before = watching.watch.isPolling?.();
      await Promise.allSettled([object().restart(), changed.promise]);
      return { before, after: watching.watch.isPolling?.(), requests: watching.broker.requests };
    }
    case "many":
      return await many();
    case "together":
      // Three invocations go on because of the same event. A timer keeps each from being ended as hung.
      await new Promise<void>((resolve) => {
        setTimeout(() => {}, 30_000);
        if (waiting.push(resolve) === 3) for (const goOn of waiting) goOn();
      });
      return await many();
    case "closing": {
      const slow = observed.result(target, "missing", { timeout: 200 }).catch((error) => error.name);
      const failing = observed.enqueue(target, 0, { delay: "soon" }).catch((error) => error.name);
      await observed.enqueue(target, 0);
      const meanwhile = brokers.map(({ isClosed }) => isClosed);
      const errors = await Promise.all([slow, failing]);
      await observed.enqueue(target, 0);
      return { meanwhile, errors, brokers: brokers.length, isFirstClosed: brokers[0]?.isClosed };
    }
  }
  throw new Error(`Unknown route ${action}`);
}

export default {
  async fetch(request: Request, env: Env): Promise<Response> {
    // The rules count the calls of the bindings that `fetch` gets.
    const answer: unknown = await withEnv(env, () => route(request, env));
    return answer instanceof Response ? answer : Response.json(answer ?? null);
  },
};
