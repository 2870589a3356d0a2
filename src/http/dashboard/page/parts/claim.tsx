/**
 * Shows how a queue sizes itself: the jobs of one claim, side by side, as long as they take.
 *
 * @module
 */
import type { JSX } from "preact";
import type { QueueStats } from "../../../../worker/events.ts";
import { counted, duration } from "../format.ts";

/** A claim asks for about so much work for each free slot, in milliseconds. */
const TARGET_MS = 250;
/** But never for more jobs. */
const MAX_JOBS = 16;
/** The picture ends here, in milliseconds. Longer jobs run out of it. */
const MAX_MS = 600;

export function ClaimPicture(stats: QueueStats): JSX.Element | null {
  const { averageMs, prefetch, roundTripMs = 0 } = stats;
  if (averageMs === undefined) return null;
  const most = Math.max(prefetch, Math.min(MAX_JOBS, Math.max(1, Math.floor(TARGET_MS / averageMs))));
  const endMs = roundTripMs + Math.max(TARGET_MS, most * averageMs);
  const scaleMs = Math.min(MAX_MS, endMs * 1.04);
  const width = (ms: number) => ({ width: `${(ms / scaleMs) * 100}%` });
  return (
    <section class="claim">
      <h2>How it sizes its batches</h2>
      <p>
        The last claim took <strong>{counted(prefetch, "job")}</strong> of {duration(averageMs)}.{" "}
        {reasonFor(averageMs, prefetch, most)}
      </p>
      <div class="tape" aria-hidden="true">
        <div class="track">
          <i class="trip" style={width(roundTripMs)} />
          {Array.from({ length: most }, (_, i) => (
            <i key={i} class={i < prefetch ? "job" : "room"} style={width(averageMs)} />
          ))}
        </div>
        <div class="target" style={{ left: `${((roundTripMs + TARGET_MS) / scaleMs) * 100}%` }}>
          <span>{TARGET_MS} ms</span>
        </div>
      </div>
      <ul class="legend">
        <li>
          <i class="trip" /> the request, {duration(roundTripMs)}
        </li>
        <li>
          <i class="job" /> {counted(prefetch, "job")}, {duration(prefetch * averageMs)} of work
        </li>
        {most > prefetch && (
          <li>
            <i class="room" /> room for {most - prefetch} more
          </li>
        )}
      </ul>
      <Slots {...stats} />
    </section>
  );
}

function reasonFor(averageMs: number, prefetch: number, most: number): string {
  if (averageMs >= TARGET_MS)
    return "Jobs this long are taken one by one for each free slot, so other workers can have the next.";
  if (prefetch < most)
    return `They come in small numbers now. When more are waiting, a claim takes up to ${most} for each free slot.`;
  const size =
    prefetch >= MAX_JOBS
      ? "the most that a free slot gets"
      : `about ${TARGET_MS} ms of work for each free slot`;
  return `That is ${size}, with a single request. Eddy measures the jobs, and adapts.`;
}

/** So many dots are drawn. */
const MAX_DOTS = 120;

function Slots({ running, held }: QueueStats): JSX.Element {
  const waiting = Math.max(0, held - running);
  return (
    <div class="slots">
      <p>
        <strong>{counted(running, "job")}</strong> running in this worker
        {waiting > 0 && (
          <>
            , <strong>{waiting}</strong> in hand to go on without a pause
          </>
        )}
      </p>
      <div class="dots" aria-hidden="true">
        {Array.from({ length: Math.min(MAX_DOTS, held) }, (_, i) => (
          <i key={i} class={i < running ? "running" : undefined} />
        ))}
      </div>
    </div>
  );
}
