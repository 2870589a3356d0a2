/**
 * The loop of a chaos run's producer. It enqueues jobs with their own ids until it is stopped, and repeats
 * requests without a reply.
 *
 * @module
 */
import { Dice } from "../simulation/dice.ts";
import { noteTaker } from "./notes.ts";
import { type ProcessSettings, untilDone } from "./process.ts";
import { poison, work } from "./settings.ts";

export interface PutJob {
  readonly id: string;
  readonly body: { readonly pad: string };
}

export interface ProducerOptions {
  readonly settings: ProcessSettings;
  /** Enqueues jobs. Resolves when all were accepted. */
  readonly put: (queue: typeof work, jobs: readonly PutJob[]) => Promise<unknown>;
  readonly isStopping: () => boolean;
  /** One enqueue in this many has a job that kills its worker. */
  readonly poisonOneIn: number;
}

export async function produce({ settings, put, isStopping, poisonOneIn }: ProducerOptions): Promise<void> {
  const note = noteTaker(settings.notes);
  const dice = new Dice(settings.seed, settings.name);
  for (let batch = 1; !isStopping(); batch += 1) {
    const isPoison = dice.chance(1 / poisonOneIn);
    const jobs = Array.from({ length: isPoison ? 1 : dice.whole(1, 8) }, (_, n) => ({
      id: `${settings.name}-${batch}-${n}`,
      body: { pad: "x".repeat(dice.whole(1, 200)) },
    }));
    await untilDone(() => put(isPoison ? poison : work, jobs));
    note(
      isPoison ? "acceptedPoison" : "accepted",
      jobs.map(({ id }) => id),
    );
    // Slow enough for the workers on a small machine.
    await Bun.sleep(dice.whole(20, 80));
  }
}
