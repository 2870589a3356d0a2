/**
 * Checks the file to which all workers append what they do, one line each: `EVENT SUBJECT [DETAIL]`.
 *
 * @module
 */

/** Every so many orders also sleep, invoke a child and start a group. */
export const FAMILY_EVERY = 20;
export const MEMBERS = 3;

export interface Findings {
  readonly lost: string[];
  readonly repeatedSteps: string[];
  /** Orders with follow-ups from more than one attempt. */
  readonly mixedFollowUps: string[];
  readonly earlyGroups: string[];
  readonly missedTimes: number[];
  readonly times: number;
  /** Follow-ups and scheduled jobs that ran more than once. That is allowed. */
  readonly ranAgain: number;
}

/** @param until the schedule must have run for each second from its first to this Unix time. */
export function check(text: string, orders: number, until: number): Findings {
  const seen = new Set<string>();
  const attempts = new Map<string, string>();
  const [repeatedSteps, mixedFollowUps, earlyGroups]: [string[], string[], string[]] = [[], [], []];
  let firstTime = until - (until % 1_000);
  let ranAgain = 0;
  for (const line of text.split("\n")) {
    const [event = "", subject = "", detail = ""] = line.split(" ");
    if (event === "start" && seen.has(`saved ${subject}`)) repeatedSteps.push(subject);
    if (event === "tick") firstTime = Math.min(firstTime, Number(subject));
    if (event === "after" && !range(MEMBERS).every((at) => seen.has(`member ${subject}/${at}`)))
      earlyGroups.push(subject);
    if (event === "mail" || event === "note") {
      if ((attempts.get(subject) ?? detail) !== detail) mixedFollowUps.push(subject);
      attempts.set(subject, detail);
    }
    if (["mail", "note", "tick"].includes(event) && seen.has(`${event} ${subject}`)) ranAgain += 1;
    seen.add(`${event} ${subject}`);
  }
  const expected = range(orders).flatMap((n) =>
    ["mail", "note", ...(n % FAMILY_EVERY === 0 ? ["child", "after"] : [])].map((event) => `${event} ${n}`),
  );
  const times = range(Math.floor((until - firstTime) / 1_000) + 1).map((at) => firstTime + at * 1_000);
  const lost = expected.filter((one) => !seen.has(one));
  const missedTimes = times.filter((time) => !seen.has(`tick ${time}`));
  return { lost, repeatedSteps, mixedFollowUps, earlyGroups, missedTimes, times: times.length, ranAgain };
}

export function range(length: number): number[] {
  return Array.from({ length }, (_, at) => at);
}
