/**
 * Shared by all processes of a chaos run. Imports nothing of a runtime, because one of them is a Worker.
 *
 * @module
 */
import { queue } from "../../../src/mod.ts";

/** The lease of a run, in milliseconds. */
export const LEASE_MS = 2_000;
/** The attempts of a job that kills its worker. */
export const POISON_ATTEMPTS = 3;

/** The job's body is not used. */
export const work = queue<{ readonly pad: string }>("chaos");
/** Each job of this queue kills its worker. */
export const poison = queue<{ readonly pad: string }>("poison");
