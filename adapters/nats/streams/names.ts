/**
 * The names of a queue's streams, subjects and consumers.
 *
 * @module
 */
import { type Level, priorityOf } from "../../kit/levels.ts";

export const DEFAULT_PREFIX = "EDDY";

/** The names for one queue. */
export interface QueueNames {
  /** The stream of the jobs and of the queue's state. */
  readonly jobs: string;
  /** The stream of the dead letters. */
  readonly dead: string;
  /** The stream of the {@linkcode QueueNames.stateSubject}. It exists once a feature has needed it. */
  readonly state: string;
  /** The subject of normal jobs. All other subjects of the jobs' stream are below it. */
  readonly subject: string;
  readonly deadSubject: string;
  /** Saved steps, results, schedules and the like are stored below this subject. */
  readonly stateSubject: string;
  /** The server republishes headers from below {@linkcode QueueNames.subject} to below this subject. */
  readonly news: string;
}

export function queueNamesOf(prefix: string, name: string): QueueNames {
  const root = prefix.toLowerCase();
  // A dot would end the token, and no queue has `~`. Percent-encoding could make a stream's name too long.
  // Colons stay, because the names of existing streams have them.
  const queue = name.replaceAll(".", "~");
  return {
    jobs: `${prefix}_JOBS_${queue}`,
    dead: `${prefix}_DEAD_${queue}`,
    state: `${prefix}_STATE_${queue}`,
    subject: `${root}.jobs.${queue}`,
    deadSubject: `${root}.dead.${queue}`,
    stateSubject: `${root}.state.${queue}`,
    news: `${root}.news.${queue}`,
  };
}

/** Returns the queues of a prefix that have one of these streams, in alphabetical order. */
export function queuesAmong(streams: readonly string[], prefix: string): string[] {
  const start = queueNamesOf(prefix, "").jobs;
  return streams
    .filter((name) => name.startsWith(start))
    .map((name) => name.slice(start.length).replaceAll("~", "."))
    .sort();
}

/** Returns an id as one token of a subject. */
export function toToken(id: string): string {
  return id.replace(/[^\w-]/g, (character) => `%${character.charCodeAt(0).toString(16)}`);
}

export function fromToken(token: string): string {
  return decodeURIComponent(token);
}

/** Returns the end of the subject for jobs of a level. Empty for normal ones. */
export function levelTail(level: Level): string {
  return level === 1 ? "" : `.${priorityOf(level)}`;
}

/** Returns the end of the subject for released jobs of a level. */
export function returnedTail(level: Level): string {
  return `.returned.${priorityOf(level)}`;
}

/** Returns the end of the subject for jobs that an urgent signal lets past the rate. */
export function urgentTail(level: Level): string {
  return `.returned.urgent_${priorityOf(level)}`;
}

/** Returns the end of the subject for the jobs that wait for a key's turn. Without a key, it matches all. */
export function lineTail(key?: string): string {
  return `.keys.${key === undefined ? "*" : toToken(key)}.line`;
}

/** Returns the key whose line has this subject. Undefined for other subjects. */
export function keyOfLine(subject: string): string | undefined {
  const token = subject.endsWith(".line")
    ? /\.keys\.((?:[\w-]|%[2-7][\da-f])+)\.line$/.exec(subject)?.[1]
    : undefined;
  return token && fromToken(token);
}

/** The end of the subject that says whether the queue is paused. */
export const PAUSED_TAIL = ".state.paused";
/** The end of the subject for the note of the last drain. */
export const DRAIN_TAIL = ".state.drain";
/** The end of the subject for a scratch message. */
export const CLOCK_TAIL = ".state.clock";
