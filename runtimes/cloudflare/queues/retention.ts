/**
 * Cloudflare Queues deletes a message when its retention period has passed, also if it is delayed or a dead
 * letter. Eddy cannot read the period, so it goes by the plan or by an option.
 *
 * @module
 */
import * as v from "valibot";
import { whole } from "../../../src/util/validate.ts";
import type { WorkersPlan } from "../../platform/cloudflare/limits.ts";

const DAY_MS = 86_400_000;
const DEFAULT_MS: Readonly<Record<WorkersPlan, number>> = { free: DAY_MS, paid: 4 * DAY_MS };

/** The time that a job gets between coming due and its deletion, in milliseconds. */
const MARGIN_MS = 600_000;

export interface RetentionOptions {
  /** The account's plan. Default `"free"`. */
  readonly plan?: WorkersPlan | undefined;
  /**
   * How long Cloudflare keeps the queues' messages, in milliseconds. Default 24 hours on the free plan, and
   * four days on the paid plan.
   */
  readonly retentionMs?: number | undefined;
}

/** The schemas of {@linkcode RetentionOptions}. */
export const RETENTION_FIELDS = {
  plan: v.optional(v.picklist(["free", "paid"], '"free" or "paid"')),
  retentionMs: v.optional(whole(60_000, 14 * DAY_MS, "whole milliseconds")),
};

export class Retention {
  readonly ms: number;
  /** True if the user named neither a plan nor a period, so the real one may be longer. */
  readonly isAssumed: boolean;
  /** The highest age at which a job should come due, in milliseconds. */
  readonly dueWithinMs: number;

  constructor({ plan, retentionMs }: RetentionOptions) {
    this.ms = retentionMs ?? DEFAULT_MS[plan ?? "free"];
    this.isAssumed = plan === undefined && retentionMs === undefined;
    this.dueWithinMs = this.ms - Math.min(MARGIN_MS, Math.floor(this.ms / 4));
  }

  /**
   * Returns the delay of a retry in milliseconds, shortened so that the job runs before it is deleted.
   * Undefined if it is too late for that.
   */
  retryDelayMs(ageMs: number, wantedMs: number): number | undefined {
    // The message is still there, so its queue has a longer period.
    if (ageMs > this.ms + MARGIN_MS) return wantedMs;
    if (ageMs < this.dueWithinMs) return Math.min(wantedMs, this.dueWithinMs - ageMs);
    // Short retries may use the first half of the margin.
    return ageMs + wantedMs < (this.dueWithinMs + this.ms) / 2 ? wantedMs : undefined;
  }
}
