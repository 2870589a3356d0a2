/**
 * The job that keeps another one out. Its key is read together with the proof that it holds the id, because a
 * later lookup could meet its successor.
 *
 * @module
 */
import type { NewJob } from "../../../src/broker.ts";

/** The job that holds an id. It has no `key` if that is missing or unknown. */
export type Holder = Pick<NewJob, "key">;

/** Why a job is not stored. A `repeat` was stored by an earlier copy of its request. */
export type Refusal = Holder | "repeat";
