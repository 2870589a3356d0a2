/**
 * Why a job that is due does not start, in words.
 *
 * @module
 */
import type { WaitReason } from "./api.ts";

/** A job's page shows the `text`, and its row the `label`. */
export const WAIT_REASONS: Readonly<Record<WaitReason, { readonly text: string; readonly label: string }>> = {
  queuePaused: { text: "Waits until its queue is resumed", label: "queue paused" },
  keyPaused: { text: "Waits until its key is resumed", label: "key paused" },
  limit: { text: "Waits for a limit of its queue", label: "queue's limit" },
  keyLimit: { text: "Waits for a limit of its key", label: "key's limit" },
  worker: { text: "Waits for a free worker", label: "ready" },
};
