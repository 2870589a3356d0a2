/**
 * Pauses and resumes a queue.
 *
 * @module
 */
import { post, type Queue, queuePath } from "../api.ts";
import { clock, counted } from "../format.ts";
import { act, ask, type Question } from "../parts/dialog.tsx";

/** Asks whether to pause a queue. The question's numbers stay up to date while it is open. */
export function pause(given: Queue): void {
  ask((queues) => pauseQuestion(queues.find(({ queue }) => queue === given.queue) ?? given));
}

function pauseQuestion({ queue, sizes }: Queue): Question {
  const { ready = 0, held = 0 } = sizes ?? {};
  return {
    title: `Pause ${queue}?`,
    text: (
      <>
        <p>
          No worker takes jobs from it any more. {sizes ? <strong>{counted(ready, "job")}</strong> : "Jobs"}{" "}
          that {ready === 1 ? "is" : "are"} ready will wait.{" "}
          {held > 0 && `${counted(held, "running job")} will go on.`}
        </p>
        <label class="field">
          For how long
          <select name="forMs">
            <option value="">until somebody resumes it</option>
            <option value="300000">5 minutes</option>
            <option value="3600000">1 hour</option>
            <option value="28800000">8 hours</option>
            <option value="86400000">1 day</option>
          </select>
        </label>
      </>
    ),
    verb: "Pause",
    async run(fields) {
      const forMs = Number(fields.get("forMs"));
      await post(queuePath(queue, "pause"), forMs > 0 ? { forMs } : {});
      return forMs > 0 ? `${queue} is paused until ${clock(Date.now() + forMs)}` : `${queue} is paused`;
    },
  };
}

export function resume(queue: string): Promise<void> {
  return act(async () => {
    await post(queuePath(queue, "resume"));
    return `${queue} runs again`;
  });
}
