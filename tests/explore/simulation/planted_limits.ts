/**
 * Brokers that break one promise about limits, keys or unique ids each.
 *
 * @module
 */
import type { Delivery } from "../../../src/broker.ts";
import type { Planted } from "./planted.ts";

export const PLANTED_LIMITS: readonly Planted[] = [
  {
    name: "lets one job too many run",
    breaks: ["tooManyRunAtOnce"],
    twist: () => ({}),
    rules: ({ running, ...others }) => ({ ...others, running: running && running + 1 }),
  },
  {
    name: "counts a rate for each of two workers",
    breaks: ["tooManyInPeriod"],
    twist: () => ({}),
    rules: ({ rate, ...others }) => ({ ...others, rate: rate && { ...rate, jobs: 2 * rate.jobs } }),
  },
  {
    name: "counts a key's rate for each of two workers",
    breaks: ["tooManyInPeriod"],
    twist: () => ({}),
    rules: ({ perKey: { rate, ...perKey } = {}, ...others }) => ({
      ...others,
      perKey: { ...perKey, rate: rate && { ...rate, jobs: 2 * rate.jobs } },
    }),
  },
  {
    name: "lets other jobs of an ordered key run while one waits for its retry",
    breaks: ["keyOrder"],
    twist: () => ({}),
    rules: ({ perKey = {}, ...others }) => ({
      ...others,
      perKey: perKey.ordered ? { ...perKey, ordered: false, running: 1 } : perKey,
    }),
  },
  {
    name: "gives keys no turns",
    breaks: ["unfairTurns"],
    twist: () => {
      const keys = new Map<string, string | undefined>();
      return {
        enqueue: (jobs) =>
          jobs.map(({ key, ...job }) => {
            keys.set(job.id, key);
            return job;
          }),
        deliver: (all) => all.map((one) => ({ ...one, key: keys.get(one.id) })),
      };
    },
    rules: ({ perKey: _, ...others }) => others,
  },
  {
    name: "forgets a key's turn after a lease has expired",
    breaks: ["stranded"],
    twist: () => {
      const stuck = new Set<string>();
      return {
        claim: async (queue, request) => {
          const reply = await queue.claim(request);
          const isStuck = ({ key = "", suspect }: Delivery) => stuck.has(key) && !suspect;
          const verdict = { kind: "release" } as const;
          await queue.settle(reply.deliveries.filter(isStuck).map((delivery) => ({ delivery, verdict })));
          for (const { key, suspect } of reply.deliveries) if (key && suspect) stuck.add(key);
          return { ...reply, deliveries: reply.deliveries.filter((one) => !isStuck(one)) };
        },
      };
    },
  },
  {
    name: "does not say when the rules allow the next job",
    breaks: ["slowStart"],
    twist: () => ({ due: () => undefined }),
  },
  {
    name: "says that a job is ready although the rules hold it back",
    breaks: ["wrongAnswer"],
    twist: () => ({ due: (ms) => ms && 0 }),
  },
  {
    name: "keeps a job that was replaced",
    breaks: ["notLatest"],
    twist: () => ({
      enqueue: (jobs) =>
        jobs.map((job) => {
          const { unique, ...others } = job;
          return unique === "latest" ? { ...others, dedupe: false } : job;
        }),
    }),
  },
  {
    name: "accepts a second job while one with its unique id waits",
    breaks: ["duplicate"],
    twist: () => ({
      enqueue: (jobs) => jobs.map((job) => (job.unique === "untilStarted" ? { ...job, dedupe: false } : job)),
    }),
  },
];
