/**
 * Decides whose declarations a queue follows while workers of several versions come and go. Pure.
 *
 * A version is known by the digest of its declarations. Versions are ordered by their first appearance.
 *
 * 1. A worker or drain that starts stores its declarations. So deploys and rollbacks work at once.
 * 2. A running worker of a newer version takes the queue back, so a restarted old worker undoes nothing.
 * 3. A running worker of an older version asks whether the newer one is still there. It takes over if nobody
 *    answers. So workers of one version need no heartbeat.
 *
 * @module
 */

/** The main record of a queue. It exists once all schedules that were jobs have their records. */
export interface Manifest {
  /** The version that the queue follows. */
  readonly digest?: string | undefined;
  /** The versions so far, oldest first. */
  readonly history: readonly string[];
  /** Set while declarations are being stored: the name of the last record that is done. */
  readonly after?: string | undefined;
  /** See `replace`. */
  readonly isReturning?: boolean | undefined;
  /** True if a command changed the declared schedules, so that the next start has to compare them. */
  readonly isStale?: true | undefined;
  /** When an older version asked its open question, and when one was last answered. Unix milliseconds. */
  readonly askedAt?: number | undefined;
  readonly answeredAt?: number | undefined;
}

/** `repeating` is a later drain of a Durable Object. Unlike a start, it restores no deleted schedule. */
export type Phase = "starting" | "repeating" | "running";

const ANSWER_WITHIN_MS = 30_000;
const ASK_AGAIN_MS = 15_000;
const MAX_VERSIONS = 50;

export type ManifestStep =
  /** `declare` stores the worker's declarations with the manifest, and `write` only the manifest. */
  | { readonly kind: "declare" | "write"; readonly manifest: Manifest }
  | { readonly kind: "wait"; readonly until: number };

export function nextStep(manifest: Manifest, digest: string, phase: Phase, now: number): ManifestStep {
  const { history, after, isStale, askedAt, answeredAt = Number.NEGATIVE_INFINITY } = manifest;
  if (manifest.digest === digest) {
    if (isStale && phase === "starting") return { kind: "declare", manifest: { digest, history } };
    if (after !== undefined) return { kind: "declare", manifest };
    if (askedAt === undefined) return { kind: "wait", until: Number.POSITIVE_INFINITY };
    return { kind: "write", manifest: { ...manifest, askedAt: undefined, answeredAt: now } };
  }
  const isRunning = phase === "running";
  const isNewer = history.indexOf(digest) > history.indexOf(manifest.digest ?? "");
  if (isRunning && !isNewer) {
    const until = askedAt === undefined ? answeredAt + ASK_AGAIN_MS : askedAt + ANSWER_WITHIN_MS;
    if (now < until) return { kind: "wait", until };
    if (askedAt === undefined) return { kind: "write", manifest: { ...manifest, askedAt: now } };
  }
  // A running version that has dropped out of the history is older than all others.
  const all = isRunning || history.includes(digest) ? history : [...history, digest].slice(-MAX_VERSIONS);
  return { kind: "declare", manifest: { digest, history: all, isReturning: isNewer || isRunning } };
}

/** Returns the start of a manifest's version. Claims report it, so a worker that agrees reads nothing. */
export function versionPrefix({ digest = "", after, isStale, askedAt }: Omit<Manifest, "history">): string {
  if (after !== undefined || askedAt !== undefined) return ":";
  return `${digest}${isStale ? "!" : ":"}`;
}
