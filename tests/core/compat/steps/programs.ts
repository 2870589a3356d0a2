/**
 * Generates handlers from a seed: loops, parallel and nested steps, mutation, try/catch and follow-ups.
 *
 * @module
 */
import { seededRandom } from "../../../../runtimes/simulated.ts";
import { type Job, queue } from "../../../../src/mod.ts";

export const mails = queue<string>("mails");

class Declined extends Error {
  readonly status = 402;
}

/** The world outside of a generated handler. */
export interface Outside {
  /** A place at which the handler may be interrupted. */
  readonly point: (canThrow: boolean) => Promise<void> | undefined;
  readonly sleep: (ms: number) => Promise<void>;
  readonly effect: (place: string) => void;
  readonly returned: (place: string) => void;
}

type Code = (job: Job, outside: Outside, place: string) => Promise<unknown>;

export function generate(seed: number): Code {
  const random = seededRandom(seed);
  const hasOwnNames = seed % 2 === 0;
  const below = (count: number) => Math.floor(random() * count);
  const someName = () =>
    ["send", "send", "load", "7", "send #2", "load > send", "__proto__"][below(7)] as string;

  function step(fails: boolean): Code {
    const [name, enqueues, salt] = [someName(), below(3) === 0, below(100)];
    return async (job, outside, place) => {
      // A branch that throws here would shift the numbers of its siblings. Eddy refuses to replay that.
      await outside.point(hasOwnNames || !place.includes("p"));
      const result = await job.step(hasOwnNames ? place : name, async () => {
        await outside.sleep(Number(Bun.hash.crc32(`${salt}${place}`) % 40));
        if (enqueues) await job.enqueue(mails, `in ${place}`);
        await outside.point(true);
        outside.effect(place);
        if (fails) throw new Declined(place);
        return { list: [place, "rest"], total: 100, seen: new Set([place]) };
      });
      outside.returned(place);
      result.total += 10;
      return [result.list.shift(), result.total, [...result.seen]];
    };
  }

  function code(depth: number): Code {
    if (depth === 0) return step(false);
    const [a, b, failing, name] = [code(depth - 1), code(below(depth)), step(true), someName()];
    const kinds: Code[] = [
      async (job, outside, at) => [await a(job, outside, `${at}a`), await b(job, outside, `${at}b`)],
      async (job, outside, at) => {
        const results = [];
        for (const round of [1, 2, 3]) results.push(await b(job, outside, at + round));
        return results;
      },
      (job, outside, at) =>
        Promise.all([a, a, b].map((branch, index) => branch(job, outside, `${at}p${index}`))),
      async (job, outside, at) => {
        try {
          return await failing(job, outside, `${at}t`);
        } catch (error) {
          if (!(error instanceof Declined)) throw error;
          return [error.message, error.status, await a(job, outside, `${at}c`)];
        }
      },
      (job, outside, at) => job.step(hasOwnNames ? at : name, () => a(job, outside, `${at}n`)),
      async (job, outside, at) => {
        await job.enqueue(mails, `before ${at}`);
        return a(job, outside, `${at}e`);
      },
    ];
    return kinds[below(kinds.length)] as Code;
  }

  return code(2 + below(3));
}
