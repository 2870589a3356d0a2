/**
 * Generates programs that use two ids again and again. A model of the manual's rules says what each step leaves.
 *
 * @module
 */
import { Dice } from "../simulation/dice.ts";

type Unique = "untilDone" | "untilStarted" | "latest";
export type Ending = "done" | "dead" | "delayed";

interface Job {
  /** The number of the step that enqueued it, which is also its body. */
  readonly n: number;
  readonly id: string;
  state: Ending | "held";
}

type Action =
  | { readonly call: "enqueue"; readonly n: number; readonly unique: Unique; readonly delay: "1h" | 0 }
  | { readonly call: "end"; readonly n: number; readonly ending: Ending }
  | { readonly call: "cancel" | "runNow" };

export type Step = Action & {
  readonly id: string;
  /** The jobs that Eddy has afterwards, oldest first. */
  readonly left: readonly Job[];
};

const STEPS = 30;

export function generate(seed: number): Step[] {
  const dice = new Dice(seed, "ids");
  const uniques = { a: dice.pick<Unique>(["untilStarted", "latest"]), b: "untilDone" } as const;
  let jobs: Job[] = [];
  const remove = (some: readonly Job[]) => {
    jobs = jobs.filter((job) => !some.includes(job));
  };

  return Array.from({ length: STEPS }, (_, n): Step => {
    const id = dice.pick(["a", "a", "b"] as const);
    const unique = uniques[id];
    const [held, delayed, dead, done] = ["held", "delayed", "dead", "done"].map((state) =>
      jobs.filter((job) => job.id === id && job.state === state),
    );
    const unfinished = [...held, ...delayed];

    function enqueue(): Action {
      const delay = dice.chance(0.3) ? "1h" : 0;
      const holders = { untilDone: unfinished, untilStarted: delayed, latest: [] }[unique];
      if (holders.length === 0) {
        remove([...delayed, ...done]);
        jobs.push({ n, id, state: delay ? "delayed" : "held" });
      }
      return { call: "enqueue", n, unique, delay };
    }

    function end(): Action {
      const job = dice.pick(held);
      const ending = dice.pick<Ending>(["done", "dead", "delayed"]);
      job.state = ending;
      // An id has one result, and none while another job with it waits.
      if (ending === "done") remove(delayed.length > 0 ? [...done, job] : done);
      return { call: "end", n: job.n, ending };
    }

    function cancel(): Action {
      remove(unfinished);
      return { call: "cancel" };
    }

    function runNow(): Action {
      delayed[0].state = "held";
      return { call: "runNow" };
    }

    const action = dice.weighted([
      [4, enqueue],
      [held.length > 0 ? 5 : 0, end],
      // With no unfinished job, it would delete a dead letter.
      [unfinished.length > 0 || dead.length === 0 ? 1 : 0, cancel],
      [delayed.length === 1 ? 2 : 0, runNow],
    ])();
    return { ...action, id, left: structuredClone(jobs) };
  });
}
