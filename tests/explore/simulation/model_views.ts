/**
 * The model's jobs and leases, and the checks for each delivery.
 *
 * @module
 */
import type { ClaimReply, ClaimRequest, Delivery, NewJob } from "../../../src/broker.ts";
import type { SimBody } from "./handlers.ts";
import type { Fail } from "./violation.ts";

/** The state of a worker or drain. */
export type Fate = "runs" | "ended" | "crashed";

export interface JobView {
  readonly id: string;
  readonly body: NewJob["body"];
  /** The newest text that was saved with it. */
  saved: string | undefined;
  /** 0 high, 1 normal, 2 low. */
  readonly level: number;
  state: "ready" | "delayed" | "held" | "acked" | "dead" | "cancelled";
  /** The attempts that were used. */
  charged: number;
  suspect: boolean;
  dueAt: number;
  /**
   * Its place in the queue is between these two. They differ if the contract does not say when a due job
   * joined the queue.
   */
  earliest: number;
  latest: number;
  readonly key: string | undefined;
  readonly unique: NewJob["unique"];
  /** Its place among the jobs of its key is between these two. It keeps the place when it runs again. */
  line: { from: number; to: number };
  /** True if it went back to its old place, so that it needs no new turn. */
  isReturned: boolean;
  /** The lease that holds it or, once it is acked, held it last. */
  lease: LeaseView | undefined;
  /** The reason if it is a dead letter. */
  reason: string | undefined;
  /** The leases under which a handler has succeeded with it, if there are any. */
  succeededIn?: readonly string[];
  /** The machine on which that happened, if it could tell the broker afterwards. */
  succeededOn?: { readonly label: string; fate(): Fate };
  /** The fate of that machine when the job became a dead letter. */
  fateAtDeath?: Fate | undefined;
}

export interface Slot {
  readonly job: JobView;
  state: "held" | "done" | "lost" | "cancelled";
}

export interface LeaseView {
  readonly id: string;
  /** The machine that claimed it. */
  readonly holder: string;
  readonly slots: Map<string, Slot>;
  deadline: number;
  over: boolean;
  endedAt: number;
}

/**
 * True if a delivery has the right data.
 *
 * @param more how many attempts it must have in addition to those used.
 */
export function checkDelivery(one: Delivery, job: JobView | undefined, more: number, fail: Fail): void {
  if (job === undefined) return;
  if (one.attempt !== job.charged + more) {
    fail("wrongAttempt", `job ${job.id} came as attempt ${one.attempt}; ${job.charged + more} is right`);
  }
  if (one.suspect !== job.suspect) {
    fail("wrongSuspect", `job ${job.id} came ${one.suspect ? "" : "not "}as a suspect`);
  }
  if (one.saved !== job.saved) {
    fail("savedLost", `job ${job.id} came with the text ${one.saved}; ${job.saved} was saved`);
  }
  if (one.body !== job.body) fail("bodyChanged", `job ${job.id} has another body`);
}

/**
 * Checks that a short claim reports the next job in time.
 *
 * @param nextAt when a claim finds a job, at the latest.
 */
export function checkNextDue(
  request: ClaimRequest,
  reply: ClaimReply,
  now: number,
  nextAt: number,
  fail: Fail,
): void {
  if (reply.deliveries.length >= request.max || reply.nextDueMs === undefined) return;
  if (reply.nextDueMs < 0 || now + reply.nextDueMs > nextAt) {
    fail(
      "wrongAnswer",
      `a claim was told that the next job is due in ${reply.nextDueMs} ms; it is in ${nextAt - now} ms`,
    );
  }
}

export function bodyOf({ body }: Pick<JobView, "body">): SimBody {
  return JSON.parse(String(body)) as SimBody;
}
