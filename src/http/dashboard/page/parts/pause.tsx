/**
 * Shows that a queue is paused, and when a timed pause ends.
 *
 * @module
 */
import type { JSX } from "preact";
import type { Queue } from "../api.ts";
import { duration } from "../format.ts";

interface PauseProps {
  readonly sizes: Queue["sizes"];
  readonly label?: string;
}

export function PauseChip({ sizes, label = "paused" }: PauseProps): JSX.Element | null {
  if (!sizes?.paused) return null;
  return (
    <span class="chip">
      {label}
      {sizes.pauseEndsInMs !== undefined && `, for ${duration(sizes.pauseEndsInMs)}`}
    </span>
  );
}
