/**
 * A complete broker adapter that keeps queues in a JSON file. See `docs/reference/write-an-adapter.md`.
 *
 * The file is rewritten with each call, and only one process may use it. That is enough for small tools.
 */
import { readFile, rename, writeFile } from "node:fs/promises";
import {
  type Broker,
  BrokerError,
  type BrokerQueue,
  type Capability,
  checkedQueue,
  type Delivery,
  fromBase64,
  looseLimits,
  type QueueSettings,
  REMEMBER_LEASE_MS,
  toBase64,
} from "../adapters/kit/mod.ts";

type Waiting = Omit<Delivery, "leaseId" | "token">;

interface StoredJob extends Omit<Waiting, "body"> {
  readonly body: string | { readonly base64: string };
  /** Jobs run in the order of `dueAt`, then of `place`. */
  dueAt: number;
  place: number;
  attempt: number;
  suspect: boolean;
  /** The lease that holds the job. */
  leaseId?: string | undefined;
}

interface StoredQueue {
  lastPlace: number;
  jobs: StoredJob[];
  readonly dead: (StoredJob & { readonly error: string })[];
  /** Current leases, and for a while also ended ones. `settled` has the tokens of settled deliveries. */
  leases: Map<string, { until: number; readonly settled: string[] }>;
}

/** The file. All connections to it share one of these. */
export class JsonFile {
  readonly #path: string;
  #last: Promise<unknown> = Promise.resolve();

  constructor(path: string) {
    this.#path = path;
  }

  /** Reads a queue, changes it and writes it back. One change happens at a time. */
  change<T>(verb: string, name: string, apply: (queue: StoredQueue, now: number) => T): Promise<T> {
    const change = this.#last.then(async () => {
      const queues = await this.#access(verb, this.#read());
      const queue = queues.get(name) ?? { lastPlace: 0, jobs: [], dead: [], leases: new Map() };
      queue.leases = new Map(queue.leases);
      const result = apply(queue, Date.now());
      queues.set(name, queue);
      await this.#access(verb, this.#write(queues));
      return result;
    });
    this.#last = change.catch(() => {});
    return change;
  }

  async #access<T>(verb: string, done: Promise<T>): Promise<T> {
    try {
      return await done;
    } catch (cause) {
      const message = `Cannot ${verb}: ${this.#path} cannot be read or written`;
      throw new BrokerError("json-file", verb, message, { cause });
    }
  }

  async #read(): Promise<Map<string, StoredQueue>> {
    const text = await readFile(this.#path, "utf8").catch((error) => {
      if (error.code === "ENOENT") return "[]";
      throw error;
    });
    return new Map(JSON.parse(text));
  }

  async #write(queues: ReadonlyMap<string, StoredQueue>): Promise<void> {
    await writeFile(`${this.#path}.new`, JSON.stringify(queues, mapsAsLists));
    await rename(`${this.#path}.new`, this.#path);
  }
}

/** JSON has no maps. */
const mapsAsLists = (_key: string, value: unknown) => (value instanceof Map ? [...value] : value);

export class JsonFileBroker implements Broker {
  readonly name = "json-file";
  readonly capabilities: ReadonlySet<Capability> = new Set<Capability>(["delay", "fenced", "atomic"]);
  readonly requests = 0;
  isClosed = false;
  readonly #file: JsonFile;

  constructor(file: JsonFile) {
    this.#file = file;
  }

  queue(name: string, settings: QueueSettings): BrokerQueue {
    return checkedQueue(this, name, settings, () => jsonFileQueue(this.#file, name, settings));
  }

  async close(): Promise<void> {
    this.isClosed = true;
  }
}

function jsonFileQueue(file: JsonFile, name: string, { leaseMs }: QueueSettings): BrokerQueue {
  return {
    name,
    limits: looseLimits(leaseMs, 2_000_000),

    open: () => file.change("open", name, () => {}),

    enqueue: (_requestId, jobs) =>
      file.change("enqueue", name, (queue, now) => {
        for (const { id, headers, priority, body, delayMs } of jobs) {
          const stored = typeof body === "string" ? body : { base64: toBase64(body) };
          const state = { dueAt: now + delayMs, place: ++queue.lastPlace, attempt: 0, suspect: false };
          queue.jobs.push({ id, headers, priority, body: stored, enqueuedAt: now, ...state });
        }
        return jobs.map(({ id }) => ({ id, duplicate: false }));
      }),

    claim: ({ leaseId, max }) =>
      file.change("claim", name, (queue, now) => {
        const { jobs, leases } = queue;
        const known = leases.get(leaseId);
        if (known === undefined) {
          for (const job of jobs) {
            const lease = leases.get(job.leaseId ?? "");
            if (lease === undefined || lease.until > now) continue;
            // It ends now, however long ago it expired, and is remembered from now on.
            lease.until = now;
            job.leaseId = undefined;
            job.suspect = true;
          }
          jobs.sort((a, b) => a.dueAt - b.dueAt || a.place - b.place);
          const ready = jobs.filter((job) => job.leaseId === undefined && job.dueAt <= now);
          for (const job of ready.slice(0, max)) {
            job.leaseId = leaseId;
            job.attempt += 1;
          }
          for (const [id, { until }] of leases) {
            if (until + REMEMBER_LEASE_MS < now) leases.delete(id);
          }
        }
        leases.set(leaseId, { until: now + leaseMs, settled: known?.settled ?? [] });
        const deliveries = jobs.filter((job) => job.leaseId === leaseId).map(deliveryOf);
        if (deliveries.length === max) return { deliveries };
        const times = jobs.map((job) => (job.leaseId && leases.get(job.leaseId)?.until) || job.dueAt);
        return {
          deliveries,
          nextDueMs: times.length > 0 ? Math.max(0, Math.min(...times) - now) : undefined,
        };
      }),

    settle: (settlements) =>
      file.change("settle", name, (queue, now) =>
        settlements.map(({ delivery: { leaseId, token }, verdict }) => {
          const lease = queue.leases.get(leaseId);
          if (lease?.settled.includes(token)) return "done";
          const job = queue.jobs.find((one) => one.leaseId === leaseId && String(one.place) === token);
          if (lease === undefined || job === undefined) return "lost";
          lease.settled.push(token);
          job.leaseId = undefined;
          if (verdict.kind === "release") job.attempt -= 1;
          else if (verdict.kind === "retry") {
            Object.assign(job, { suspect: false, dueAt: now + verdict.delayMs, place: ++queue.lastPlace });
          } else {
            queue.jobs = queue.jobs.filter((one) => one !== job);
            if (verdict.kind === "dead") {
              queue.dead.push({ ...job, attempt: verdict.attempts ?? job.attempt, error: verdict.error });
            }
          }
          return "done";
        }),
      ),

    renew: (leaseIds) =>
      file.change("renew", name, ({ jobs, leases }, now) =>
        leaseIds.map((id) => {
          const lease = leases.get(id);
          if (lease === undefined || !jobs.some((job) => job.leaseId === id)) return "lost";
          lease.until = now + leaseMs;
          return "held";
        }),
      ),
  };
}

function deliveryOf({ body, place, leaseId = "", dueAt: _, ...job }: StoredJob): Delivery {
  const raw = typeof body === "string" ? body : fromBase64(body.base64);
  return { ...job, leaseId, token: String(place), body: raw };
}
