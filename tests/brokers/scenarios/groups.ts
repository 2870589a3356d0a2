/**
 * Scenarios for groups. Each queue is in an object of its own.
 *
 * @module
 */
import { jobFor, queue } from "../../../src/mod.ts";
import type { Scenario } from "./scenario.ts";

const numbers = (count: number) => Array.from({ length: count }, (_, body) => ({ body }));

export const GROUP_SCENARIOS: readonly Scenario[] = [
  {
    name: "an outer group waits for several inner groups of each member",
    app: ({ record }) => {
      const books = queue("books");
      const leaves = queue("book-leaves");
      const chapters = queue("book-chapters");
      const shelves = queue("book-shelves");
      const done = { leaves: 0, chapters: 0 };
      return {
        queues: [
          shelves.handle(() => record({ ...done })),
          chapters.handle(() => void done.chapters++),
          leaves.handle(() => void done.leaves++),
          books.handle(async (job) => {
            for (const size of [0, 1, 3])
              await job.enqueueMany(leaves, numbers(size), { whenDone: jobFor(chapters, null) });
          }),
        ],
        start: (producer) => producer.enqueueMany(books, numbers(2), { whenDone: jobFor(shelves, null) }),
      };
    },
    expected: { recorded: [{ leaves: 8, chapters: 6 }] },
  },
  {
    name: "a handler's group of 1,000 continues without a dead member",
    app: ({ record }) => {
      const surveys = queue("surveys");
      const answers = queue("survey-answers");
      const totals = queue("survey-totals");
      return {
        queues: [
          surveys.handle((job) =>
            job.enqueueMany(answers, numbers(1_000), { whenDone: jobFor(totals, null), onDead: "continue" }),
          ),
          answers.handle((job) => job.body === 999 && job.deadLetter("unreadable")),
          totals.handle((job) => record(job.group)),
        ],
        start: (producer) => producer.enqueue(surveys, null),
      };
    },
    expected: {
      recorded: [{ size: 1_000, done: 999, dead: 1, cancelled: 0, expired: 0 }],
      dead: [{ attempts: 1, error: "unreadable" }],
    },
  },
  {
    name: "a pending job is found and cancelled, and a cancelled member completes another group",
    app: ({ record }) => {
      const bids = queue("bids");
      const auctions = queue("auctions");
      return {
        queues: [bids.handle(() => {}), auctions.handle((job) => record([job.id, job.group?.cancelled]))],
        async start(producer) {
          for (const id of ["withdrawn", "closed"]) {
            const whenDone = jobFor(auctions, null, { id });
            const [bid] = await producer.enqueueMany(bids, [{ body: 1, delay: 3_600_000 }], {
              whenDone,
              onCancelled: "continue",
            });
            // A lookup in another object may lag behind on a busy machine.
            while ((await producer.find(auctions, id)) === undefined)
              await new Promise((resolve) => setTimeout(resolve, 1_000));
            if (id === "withdrawn") record(await producer.cancel(auctions, id));
            await producer.cancel(bids, bid!.id);
          }
        },
      };
    },
    expected: { recorded: ["delayed", ["closed", 1]] },
  },
];
