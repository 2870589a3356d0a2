/**
 * Pauses, resumes, runs and removes a schedule.
 *
 * @module
 */
import { post, queuePath } from "../api.ts";
import { act, ask } from "../parts/dialog.tsx";
import { JobLink } from "../parts/waits.tsx";

type ScheduleAction = "pause" | "resume" | "trigger";

const SCHEDULE_DONE: Record<ScheduleAction, string> = {
  pause: "is paused",
  resume: "goes on",
  trigger: "enqueued its job",
};

export function changeSchedule(queue: string, name: string, action: ScheduleAction): Promise<void> {
  return act(async () => {
    const { id } = await post<{ id?: string }>(queuePath(queue, "schedules", name, action));
    return (
      <>
        {name} {SCHEDULE_DONE[action]} {id !== undefined && <JobLink queue={queue} id={id} />}
      </>
    );
  });
}

export function removeSchedule(queue: string, name: string, isDeclared: boolean): void {
  ask(() => ({
    title: `Remove the schedule ${name}?`,
    text: (
      <p>
        It enqueues no more jobs of <strong>{queue}</strong>.{" "}
        {isDeclared
          ? "The worker's code declares it, so the next start of a worker brings it back."
          : "To have it back, your application must create it again."}
      </p>
    ),
    verb: "Remove schedule",
    isDangerous: true,
    async run() {
      await post(queuePath(queue, "schedules", name, "remove"));
      return `${name} was removed`;
    },
  }));
}
