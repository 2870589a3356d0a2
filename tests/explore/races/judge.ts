/**
 * Reads a history by the promises of the calls.
 *
 * An answer does not say which job its call took. So the judge tries every **explanation**, which names for each
 * job the call that removed it, if any. A history is right if one explanation keeps all the rules.
 *
 * @module
 */
import {
  describeAction,
  hasMovedOn,
  judgeActions,
  mayHaveChanged,
  type RefCall,
  refCallsOf,
} from "./judge_actions.ts";
import { HOUR_MS } from "./plan.ts";
import type { Attempt, Call, History } from "./play.ts";

interface Job {
  readonly n: number;
  readonly enqueue: Call;
  readonly attempts: readonly Attempt[];
  /** Its state in the end, if it was still listed. */
  readonly left: string | undefined;
}

/** The call that removed a job, if any. */
type Remover = Call | undefined;
type Explanation = ReadonlyMap<Job, Remover>;

const UNFINISHED = ["held", "ready", "delayed"];

const isGone = (remover: Remover, by: number) => remover?.end < by;
const mayBeGone = (remover: Remover, by: number) => remover?.begin < by;
const isAccepted = ({ enqueue }: Job) => enqueue.answer === "accepted";
const isOlder = (job: Job, than: Job) => job.enqueue.end < than.enqueue.begin;
const overlaps = (call: Call, other: Call) => call.begin < other.end && call.end > other.begin;
const isOwn = (call: Call, job: Job) => call.customer === job.enqueue.customer;
/** Only the app can redrive by id. */
const namesKey = ({ verb, isFor }: Call) => (isFor && verb !== "redrive") || verb.endsWith("Key");
const isKeptOut = ({ answer }: Call) => answer === "duplicate" || answer === "refused";
const startsAfter = (job: Job, tick: number) => job.attempts.some(({ begin }) => begin > tick);
const endedAs = (job: Job, outcomes: readonly string[], by = Infinity) =>
  job.attempts.some(({ outcome, end }) => outcomes.includes(outcome) && end < by);

/** Returns the first promise that the operator's actions break, or else the first for each id's calls. */
export function judge(history: History, isNats = false): string[] {
  const ofActions = judgeActions(history);
  if (ofActions !== undefined) return [ofActions];
  return ["a", "b"].flatMap((id) => {
    const broken = judgeId(history, id, isNats);
    return broken === undefined ? [] : `${id}: ${broken}`;
  });
}

function judgeId({ kind, attempts, left, ...history }: History, id: string, isNats: boolean) {
  const calls = [...history.calls, ...refCallsOf(history.actions ?? [])].filter((call) => call.id === id);
  const of = (...verbs: string[]) => calls.filter(({ verb }) => verbs.includes(verb));
  const all: Job[] = of("enqueue").map((enqueue) => {
    const { n } = enqueue.job;
    const own = attempts.filter((one) => one.n === n);
    return { n, enqueue, attempts: own, left: left.find((one) => one.n === n)?.state };
  });
  const lookups = of("find", "get").filter(({ error }) => !error);
  const isRun = kind === "runs";
  const isLatest = kind === "latest" || kind === "unordered";
  const isDebounced = isLatest || kind === "untilStarted";
  // Not promised on NATS: an "untilStarted" duplicate never runs. It is stored for a moment.
  const jobs = all.filter(
    ({ enqueue }) =>
      !isKeptOut(enqueue) || (isNats && kind === "untilStarted" && enqueue.answer === "duplicate"),
  );
  const byRef = (job: Job, ...verbs: string[]) =>
    (of(...verbs) as RefCall[]).filter((call) => call.listed.n === job.n && mayHaveChanged(call));
  const redrives = [
    ...of("runNow", "redrive", "redriveKey").filter(
      ({ answer, error }) => error || answer === "dead" || (answer?.changed ?? answer) > 0,
    ),
    ...of("runRef", "restartRef").filter(
      (call) => mayHaveChanged(call) && (call.isOfRun || call.listed.state === "dead"),
    ),
  ];
  const isRedriven = (by: number) => redrives.some(({ begin }) => begin < by);

  /** False if the call must spare the job. Not promised: a slow call spares a run that gets the id meanwhile. */
  const mayTake = (call: Call, job: Job) =>
    call.listed
      ? call.listed.n === job.n
      : !namesKey(call) || isOwn(call, job) || (isRun && job.enqueue.end > call.begin);
  /** True if the call says that it removed a job. A cancel only asks a run to end. */
  function reports({ verb, answer, listed, isOfRun }: Call): boolean {
    if (verb === "deleteRef") return answer === "changed" && (!isRun || isOfRun || listed.state === "dead");
    if (verb === "cancelRef") return answer === "changed" && !isRun;
    if (verb === "delete") return answer === true;
    return verb === "cancel" && !isRun && [...UNFINISHED, "dead"].includes(answer);
  }
  /** Debounced jobs have no order across keys or without strict order, so an older one can end last. */
  const outlasts = (other: Job, job: Job) =>
    isDebounced &&
    (kind === "unordered" || !isOwn(other.enqueue, job)) &&
    !endedAs(other, ["done", "dead"], job.attempts.at(-1)?.begin);
  /** An id has one result. A newer job replaces one that is done, and so does a dead letter that returns. */
  const mayBeReplaced = (job: Job, by: number) =>
    (isRun || endedAs(job, ["done"], by)) &&
    jobs.some(
      (next) =>
        next !== job &&
        next.enqueue.begin < by &&
        (!isOlder(next, job) || outlasts(next, job) || (isRedriven(by) && endedAs(next, ["dead"], by))),
    );
  /** A restart enqueues the run again. Not promised: a delete that overlaps it takes more than the old result. */
  const isRestarting = (job: Job, call: Call) =>
    byRef(job, "restartRef").some(
      (restart) =>
        overlaps(restart, call) &&
        of("delete", "deleteRef", "deleteKey").some((one) => overlaps(restart, one)),
    );
  const isReplaced = (job: Job, by: number) =>
    !isDebounced &&
    !isRedriven(by) &&
    !endedAs(job, ["dead"]) &&
    jobs.some((next) => isAccepted(next) && isOlder(job, next) && next.enqueue.end < by);

  function mayRemove(call: Call, job: Job): boolean {
    const { verb, answer, error, end } = call;
    if (call === job.enqueue || job.enqueue.begin > end || job.left) return false;
    const waits =
      !startsAfter(job, end) && !endedAs(job, ["done"]) && (isRedriven(end) || !endedAs(job, ["dead"]));
    if (verb === "enqueue") return isLatest && waits && isOwn(call, job) && !isKeptOut(call);
    if (!mayTake(call, job)) return false;
    if (verb === "deleteRef" || verb === "cancelRef")
      return mayHaveChanged(call) && (isRun || !hasMovedOn(call.listed, job.attempts, Infinity));
    if (verb === "deleteKey") return endedAs(job, ["dead"], end) && !startsAfter(job, end);
    if (verb === "cancelKey" || error) return verb === "delete" || verb.startsWith("cancel");
    if (!reports(call)) return false;
    if (verb === "delete") return !isReplaced(job, call.begin);
    if (answer === "dead") return endedAs(job, ["dead"], end) && !startsAfter(job, end);
    // A customer's cancel takes debounced jobs one by one, and reports the first. The next may begin meanwhile.
    return answer === "held" || waits || (call.isFor && isDebounced && !startsAfter(job, end));
  }

  const takenBy = (why: Explanation, call: Call) => jobs.filter((job) => why.get(job) === call);
  /** Jobs of several customers can have one id at a time. A customer's lookup may then meet another's first. */
  const mayBeHidden = (call: Call, job: Job) =>
    !isOwn(call, job) ||
    jobs.some(
      (other) =>
        !isOwn(call, other) &&
        other.enqueue.begin < call.end &&
        (isDebounced || [job, other].some((one) => endedAs(one, ["dead"], call.end))),
    );
  const mustSee = (call: Call, job: Job) =>
    isAccepted(job) &&
    job.enqueue.end < call.begin &&
    (call.isFor ? !mayBeHidden(call, job) : !namesKey(call) || isOwn(call, job));
  const isStored = (call: Call, job: Job, remover: Remover) =>
    mustSee(call, job) &&
    !mayBeGone(remover, call.end) &&
    !mayBeReplaced(job, call.end) &&
    !isRestarting(job, call);
  const isComplete = ({ answer, error }: Call) =>
    !error && !answer?.isIncomplete && !(isRun && answer?.refused?.length);
  const mayCancelRun = (job: Job) =>
    isRun &&
    (byRef(job, "cancelRef", "deleteRef").length > 0 ||
      of("cancel", "cancelKey").some(
        (call) =>
          call.end > job.enqueue.begin &&
          mayTake(call, job) &&
          (call.error || call.verb === "cancelKey" || UNFINISHED.includes(call.answer)),
      ));
  const hurries = [
    ...of("runNow").filter(({ answer, error }) => error || answer === "delayed"),
    ...of("runRef").filter(mayHaveChanged),
  ];
  /** True if one of these calls may have taken the job between two ticks. */
  const isAskedFor = (job: Job, some: readonly Call[], from: number, to: number) =>
    some.some((call) => mayTake(call, job) && call.end > from && call.begin < to);
  /** Counts the jobs in this state that calls say they have made ready. */
  const madeReady = (state: string) =>
    of("runNow").filter(({ answer }) => answer === state).length +
    of("runRef").filter(({ answer, listed }) => answer === "changed" && listed.state === state).length;
  const ended = (outcome: string) =>
    all.flatMap((job) => job.attempts).filter((one) => one.outcome === outcome).length;
  const wasSeenDead = (job: Job, by: number) =>
    lookups.some(({ answer, end }) => answer?.n === job.n && answer.state === "dead" && end < by);

  /** True if the call has taken no job that needed it to free the id. */
  function sparesSuccessors(why: Explanation, call: Call): boolean {
    const taken = takenBy(why, call);
    // A delete also takes the id's result.
    if (call.verb === "delete") return taken.filter((job) => !isRun && !endedAs(job, ["done"])).length <= 1;
    if (isLatest || isRedriven(call.end)) return true;
    if (!isDebounced) return taken.length <= 1;
    const waiting = call.answer === "held" ? [] : taken.filter((job) => isAccepted(job) && !job.attempts[0]);
    // NATS stores the jobs of overlapping enqueues before it decides, so those can wait together.
    return isNats ? !waiting.some((job) => waiting.some((next) => isOlder(job, next))) : waiting.length <= 1;
  }

  // Not promised on NATS: only one of two simultaneous calls reports that it deleted a finished job.
  const sharesFinished = (why: Explanation, call: Call) =>
    isNats &&
    jobs.some(
      (job) =>
        (isRun || endedAs(job, ["done", "dead"], call.end)) &&
        mayBeGone(why.get(job), call.end) &&
        !isGone(why.get(job), call.begin),
    );

  /** An interrupted cancel by key holds the key's jobs for five minutes. */
  const mayBeHeldUp = of("cancelKey").some(({ error }) => error);
  const keptOut = of("enqueue").filter(isKeptOut);
  /** Returns the jobs that may have held the id during an enqueue. */
  const holders = (why: Explanation, call: Call) =>
    jobs.filter(
      (job) =>
        job.enqueue !== call &&
        job.enqueue.begin < call.end &&
        !isGone(why.get(job), call.begin) &&
        !isReplaced(job, call.begin),
    );

  const facts: Record<string, boolean> = {
    "A call fails only if it loses a reply, or could hit another customer's run": calls.every(
      (call) =>
        !call.error ||
        history.calls.some((one) => one.losesReply && one.caller === call.caller) ||
        (isRun &&
          call.error.startsWith("IdTakenError") &&
          jobs.some((job) => !isOwn(call, job) && job.enqueue.begin < call.end)),
    ),
    "21: a due job starts": mayBeHeldUp || all.every(({ left }) => !left?.startsWith("stalled")),
    "21: a duplicate adds no job": all.every((job) => jobs.includes(job) || !(job.attempts[0] || job.left)),
    "21: a job stays delayed only if it should": jobs.every(
      ({ left, enqueue }) =>
        left !== "delayed" ||
        enqueue.job.delayMs === HOUR_MS ||
        enqueue.job.ending === "sleeps" ||
        // Not promised: a job that is enqueued or redriven during a cancel by key starts promptly.
        of("cancelKey").some(
          (cancel) => cancel.error || [enqueue, ...redrives].some((call) => overlaps(call, cancel)),
        ),
    ),
    "27: a job starts early or again only if a call has named it": jobs.every((job) =>
      job.attempts.every(({ begin }, at) => {
        const before = job.attempts[at - 1];
        if (before) return before.outcome !== "dead" || isAskedFor(job, redrives, before.end, begin);
        // A run that was cancelled before it began can be restarted.
        const causes = [...hurries, ...byRef(job, "restartRef")];
        return job.enqueue.job.delayMs !== HOUR_MS || isAskedFor(job, causes, job.enqueue.begin, begin);
      }),
    ),
    "27: only one call reports that it made a job ready":
      isRun ||
      (madeReady("dead") <= ended("dead") &&
        // A cancel by key may delay the key's jobs.
        (of("cancelKey").length > 0 ||
          madeReady("delayed") <=
            ended("retry") + all.filter(({ enqueue }) => enqueue.job.delayMs > 0).length)),
    "27: a run that is reported as cancelled ends": jobs.every(
      (job) =>
        job.left !== "delayed" ||
        isRedriven(Infinity) ||
        byRef(job, "cancelRef", "deleteRef").every(({ answer }) => answer !== "changed"),
    ),
    "23: a lookup shows only a stored job": lookups.every(
      ({ answer, end }) => !answer || jobs.some(({ n, enqueue }) => n === answer.n && enqueue.begin < end),
    ),
    "A customer reads no job of another": lookups.every(
      (call) => !call.isFor || all.every((job) => job.n !== call.answer?.n || isOwn(call, job)),
    ),
    '25: "latest" keeps no job out': !isLatest || of("enqueue").every(({ answer }) => answer !== "duplicate"),
    "25: the last body runs last":
      kind !== "latest" ||
      jobs.every((job) =>
        jobs.every(
          (next) =>
            !isOlder(job, next) ||
            !isOwn(job.enqueue, next) ||
            !job.attempts.some(({ begin }) => begin > next.attempts[0]?.begin && !isRedriven(begin)),
        ),
      ),
  };

  const rulesOfOne: Record<string, (job: Job, remover: Remover) => unknown> = {
    "21: an accepted job runs, unless a call removes it": (job, remover) =>
      remover ||
      !isAccepted(job) ||
      job.left ||
      endedAs(job, ["done"]) ||
      (endedAs(job, ["sleeps"]) && isAskedFor(job, hurries, job.attempts[0].end, Infinity)) ||
      mayCancelRun(job),
    "27: a job that is reported as ready runs": (job, remover) =>
      byRef(job, "runRef", "restartRef").every(
        ({ answer, listed, begin, isOfRun }) =>
          answer !== "changed" ||
          remover ||
          startsAfter(job, begin) ||
          mayCancelRun(job) ||
          (mayBeHeldUp && ["delayed", "stalled ready"].includes(job.left)) ||
          (!isOfRun && listed.state === "delayed" && endedAs(job, ["sleeps"]) && !job.left),
      ),
    "23: a lookup shows no job that is gone": (job, remover) =>
      lookups.every(({ answer, begin }) => answer?.n !== job.n || !isGone(remover, begin)),
    "22: a call finds a job that is stored": (job, remover) =>
      of("find", "get", "cancel", "delete", "runNow").every(
        (call) => call.error || call.answer || !isStored(call, job, remover),
      ),
    "24: a cancel ends every unfinished job": (job, remover) =>
      of("cancel", "cancelKey")
        .filter((call) => isComplete(call) && mustSee(call, job))
        .every(({ end }) =>
          isRun
            ? job.left !== "delayed" || isRedriven(Infinity)
            : mayBeGone(remover, end) || endedAs(job, ["done", "dead"], end),
        ),
    "24: a lookup shows the newest job": (job, remover) =>
      lookups.every((call) => {
        const shown = jobs.find(({ n }) => n === call.answer?.n);
        // Debounced jobs of different keys have no order.
        const isUnordered = kind === "unordered" || (isDebounced && shown && !isOwn(shown.enqueue, job));
        const mayShowEither = isUnordered || isRedriven(call.end);
        return !shown || mayShowEither || !isOlder(shown, job) || !isStored(call, job, remover);
      }),
    "26: a call by key changes each dead letter": (job, remover) =>
      of("deleteKey", "redriveKey")
        .filter((call) => isComplete(call) && isOwn(call, job) && wasSeenDead(job, call.begin))
        .every(({ end }) => mayBeGone(remover, end) || (isRedriven(end) && job.left !== "dead")),
  };

  const rulesOfAll: Record<string, (why: Explanation) => boolean> = {
    "21: a call spares the job for which it has freed the id": (why) =>
      of("cancel", "delete").every((call) => sparesSuccessors(why, call)),
    "23: a call that reports a job has taken one": (why) =>
      calls
        .filter(reports)
        .every(
          (call) =>
            takenBy(why, call)[0] ||
            sharesFinished(why, call) ||
            (call.verb.startsWith("delete") && jobs.some((job) => isRestarting(job, call))),
        ),
    "26: a call by key has taken the jobs that it counts": (why) =>
      isRun ||
      of("cancelKey", "deleteKey").every((call) => takenBy(why, call).length >= (call.answer?.changed ?? 0)),
    "23: a job that is gone holds no id": (why) => keptOut.every((call) => holders(why, call).length > 0),
    "A duplicate has its holder's key, and a refused job has another": (why) =>
      keptOut.every((call) =>
        holders(why, call).some((job) => isOwn(call, job) === (call.answer === "duplicate")),
      ),
  };

  const fact = Object.keys(facts).find((name) => !facts[name]);
  if (fact !== undefined) return fact;

  const removers = new Map(
    jobs.map((job) => [job, [undefined, ...calls.filter((call) => mayRemove(call, job))]]),
  );
  for (const [name, holds] of Object.entries(rulesOfOne)) {
    for (const [job, some] of removers)
      removers.set(
        job,
        some.filter((remover) => holds(job, remover)),
      );
    if (!allHaveAnEnd(removers)) return name;
  }
  // The explanation that keeps the most rules says which one is broken.
  const checks = Object.values(rulesOfAll);
  let kept = 0;
  for (const why of explanations([...removers])) {
    const broken = checks.findIndex((holds) => !holds(why));
    if (broken < 0) return undefined;
    kept = Math.max(kept, broken);
  }
  return Object.keys(rulesOfAll)[kept];
}

/** False if a job has no explanation, or if jobs could only have replaced each other in a circle. */
function allHaveAnEnd(removers: ReadonlyMap<Job, readonly Remover[]>): boolean {
  let open = [...removers.keys()];
  for (const _ of removers) {
    const enqueues = open.map(({ enqueue }) => enqueue);
    open = open.filter((job) => removers.get(job).every((remover) => enqueues.includes(remover)));
  }
  return open.length === 0;
}

function* explanations(
  [first, ...others]: readonly [Job, readonly Remover[]][],
  why = new Map<Job, Remover>(),
): Generator<Explanation> {
  if (first === undefined) return yield why;
  const [job, removers] = first;
  // The remaining rules ask only until when a replaced job may have held its id.
  const replacing = removers.findLast((remover) => remover?.job);
  for (const remover of removers)
    if (!remover?.job || remover === replacing) yield* explanations(others, why.set(job, remover));
}

/** Returns a history as lines, in the order of its events. */
export function describeHistory({ kind, calls, actions, attempts, left }: History): string {
  const lines = [
    ...calls.map(({ begin, end, caller, verb, id, job, answer, error, losesReply, customer, isFor }) => {
      const call = [
        `caller ${caller}:`,
        customer && `${isFor ? "for" : "as"} ${customer}`,
        verb,
        id,
        job && JSON.stringify(job),
        losesReply && "(loses a reply)",
      ];
      return { begin, end, text: `${call.filter(Boolean).join(" ")} -> ${error ?? JSON.stringify(answer)}` };
    }),
    ...actions.map((action) => ({ begin: action.begin, end: action.end, text: describeAction(action) })),
    ...[...new Set(actions.flatMap(({ listed }) => listed))].map(({ begin, end, n, state, ref }) => ({
      begin,
      end,
      text: `operator: lists job ${n} -> ${state}, ${ref}`,
    })),
    ...attempts.map(({ begin, end, n, outcome }) => ({ begin, end, text: `job ${n} runs -> ${outcome}` })),
  ].sort((a, b) => a.begin - b.begin);
  const ticks = lines.flatMap(({ begin, end }) => [begin, end]).sort((a, b) => a - b);
  const events = lines.map(
    ({ begin, end, text }) => `  ${ticks.indexOf(begin)}-${ticks.indexOf(end)} ${text}`,
  );
  return [`  kind: ${kind}`, ...events, `  left: ${JSON.stringify(left)}`].join("\n");
}
