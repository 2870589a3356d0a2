/**
 * The body of a job or a run.
 *
 * @module
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { useCanChange } from "../access.ts";
import { call, type Job, type JobWithBody, ownQuery, queuePath } from "../api.ts";
import { queryOf } from "../route.ts";
import { jsonText, LongText } from "./text.tsx";

/** The body is only asked for when somebody wants to see it. */
export function Body(job: Job): JSX.Element | null {
  const [shown, setShown] = useState<string | Error>();
  const show = async () => {
    const path = queuePath(job.queue, "jobs", job.id) + queryOf({ bodies: true, ...ownQuery(job) });
    const { enqueuedAt, body, bodyBase64 } = await call<JobWithBody>("GET", path);
    if (enqueuedAt !== job.enqueuedAt) throw new Error("The job has moved on, and another has its id.");
    setShown(pretty(body) ?? `base64: ${bodyBase64}`);
  };
  if (!useCanChange()) return null;
  return (
    <section>
      <h2>Body</h2>
      {typeof shown === "string" ? (
        <LongText label="Body" text={shown} />
      ) : (
        <button type="button" onClick={() => show().catch(setShown)}>
          Show body
        </button>
      )}
      {shown instanceof Error && <p class="error">{shown.message}</p>}
    </section>
  );
}

/** The most characters of a body that is indented. */
const MAX_PRETTY = 100_000;

/** Indents JSON. Returns the text unchanged if it is no JSON, or if parsing would change it. */
function pretty(body: string | undefined): string | undefined {
  if (body === undefined || body.length > MAX_PRETTY) return body;
  try {
    const value: unknown = JSON.parse(body);
    return JSON.stringify(value) === body ? jsonText(value) : body;
  } catch {
    return body;
  }
}
