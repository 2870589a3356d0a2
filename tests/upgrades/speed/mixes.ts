/**
 * Seeded mixes of queues, whose services are healthy. After a change here, record the figures again.
 *
 * @module
 */
import { Dice } from "../../explore/simulation/dice.ts";

/** The actions of a job. Each time varies by half, in the same way for every version of Eddy. */
export interface Actions {
  /** Calls a service, which answers after about this many milliseconds. */
  call(ms: number): Promise<unknown>;
  /** Waits without a connection, as for a database or the body of a stream. */
  wait(ms: number): Promise<unknown>;
  /** Calls the broker, as `jobs.enqueue` does. */
  enqueue(): Promise<unknown>;
  chance(share: number): boolean;
}

/** Each kind of job, with its rough time in milliseconds. */
export const SHAPES = {
  quick: [30, ({ call }) => call(30)],
  medium: [300, ({ call }) => call(300)],
  slow: [4_000, ({ call }) => call(4_000)],
  late: [1_000, ({ wait, call }) => wait(400).then(() => call(600))],
  rare: [1_300, ({ chance, call, wait }) => (chance(0.1) ? call(4_000) : wait(1_000))],
  streams: [3_000, ({ call, wait }) => call(50).then(() => wait(3_000))],
  chains: [
    3_500,
    async ({ call, wait }) => {
      await call(20);
      await call(3_000);
      await wait(400);
      await call(50);
    },
  ],
  fansOut: [2_000, ({ call }) => Promise.all(Array.from({ length: 8 }, () => call(250)))],
  enqueues: [100, ({ wait, enqueue }) => wait(100).then(enqueue)],
  local: [500, ({ wait }) => wait(500)],
} satisfies Record<string, [ms: number, work: (actions: Actions) => Promise<unknown>]>;

/** Each kind of call of a batch handler. It gets the actions of its first job, and its size. */
export const BATCH_SHAPES = {
  events: ({ call }) => inTurn(4, () => call(25)),
  upserts: ({ call, chance }) => inTurn(6 + Number(chance(0.5)) + Number(chance(0.5)), () => call(25)),
  pushes: ({ call }, jobs) => inTurn(jobs, () => call(25)),
  exports: ({ call }, jobs) => inTurn(4 + jobs, () => call(25)),
  inserts: ({ wait }) => wait(100),
} satisfies Record<string, (actions: Actions, jobs: number) => Promise<unknown>>;

async function inTurn(times: number, action: () => Promise<unknown>): Promise<void> {
  for (let done = 0; done < times; done++) await action();
}

type Shape = keyof typeof SHAPES;
type BatchShape = keyof typeof BATCH_SHAPES;

export interface MixedQueue {
  /** Also the queue's name. */
  readonly shape: Shape | BatchShape;
  /** Set for the shapes of batches. */
  readonly batchSize?: number;
  readonly jobs: number;
  readonly concurrency: number;
  /** When its jobs are enqueued, in milliseconds. */
  readonly at: number;
  readonly perSecond?: number | undefined;
  /** Its client aborts a request that takes this much longer than the service needs, in milliseconds. */
  readonly patienceMs?: number | undefined;
}

export interface Mix {
  readonly name: string;
  /** The budget of each bounded drain. */
  readonly maxRequests: number;
  readonly queues: readonly MixedQueue[];
}

const ALL_SHAPES = Object.keys(SHAPES) as Shape[];

function alone(shape: Shape): Mix {
  const jobs = SHAPES[shape][0] <= 500 ? 500 : 100;
  return { name: `only ${shape}`, maxRequests: 10_000, queues: [{ shape, jobs, concurrency: 50, at: 0 }] };
}

function seeded(seed: number): Mix {
  const dice = new Dice(seed, "mix");
  const shapes = new Set(Array.from({ length: dice.whole(2, 5) }, () => dice.pick(ALL_SHAPES)));
  const queues = [...shapes].map((shape, index) => {
    const concurrency = dice.pick([1, 5, 10, 20, 50]);
    const perSecond = dice.chance(0.25) ? dice.pick([2, 5]) : undefined;
    // A short backlog's time would depend on the luck of single jobs.
    const jobsPerSecond = Math.min(perSecond ?? 5, (1_000 * Math.min(5, concurrency)) / SHAPES[shape][0]);
    const jobs = Math.ceil(dice.whole(30, 60) * jobsPerSecond);
    const at = index > 0 && dice.chance(0.3) ? dice.whole(500, 5_000) : 0;
    return { shape, jobs, concurrency, at, perSecond, patienceMs: dice.chance(0.3) ? 3_000 : undefined };
  });
  return { name: `seed ${seed}`, maxRequests: seed % 4 === 0 ? 50 : 10_000, queues };
}

/** Returns a backlog of batches: alone with few requests, and beside two other queues. */
function withBatches(shape: BatchShape): Mix[] {
  const batches = { shape, batchSize: 20, jobs: 600, concurrency: 4, at: 0 };
  const others = (["quick", "medium"] as const).map((shape) => ({ shape, jobs: 100, concurrency: 5, at: 0 }));
  return [
    { name: `only ${shape}`, maxRequests: 50, queues: [batches] },
    { name: `beside ${shape}`, maxRequests: 10_000, queues: [batches, ...others] },
  ];
}

/** Returns each shape alone, those of batches also beside others, and the mixes of the first seeds. */
export function mixes(seeds = 40): Mix[] {
  return [
    ...ALL_SHAPES.map(alone),
    ...(Object.keys(BATCH_SHAPES) as BatchShape[]).flatMap(withBatches),
    ...Array.from({ length: seeds }, (_, index) => seeded(index + 1)),
  ];
}
