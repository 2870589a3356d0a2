/**
 * The dialog of an action on many jobs or runs. It counts, asks, shows the progress, and stops when asked.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Listed, NOTHING, type Step, sumOf, type Tally } from "../actions/steps.ts";
import { type Queue, refresh } from "../api.ts";
import { whileBusy } from "../busy.ts";
import { count, counted, visible } from "../format.ts";
import { ActionButton } from "./action_button.tsx";
import { Modal, notify, openDialog, type Question } from "./dialog.tsx";
import { JobLink, ShortList } from "./waits.tsx";

/** The action that the person confirms. It does not change while the dialog is open. */
export interface Plan extends Omit<Question, "run"> {
  /** The most jobs that it changes. Unset if the question names no number. */
  readonly total?: number | undefined;
  /** The noun for the things that it changes, such as `failed job`. */
  readonly noun: string;
  /** The word for their outcome, such as `deleted`. */
  readonly outcome: string;
  /** The word for those that it has refused. Default `refused`. */
  readonly refusedOutcome?: string;
  readonly step: Step;
  /** If set, this notice replaces the dialog when all went as confirmed. */
  notice?(changed: number): string;
  /** The advice to show if the server says that work may be left. */
  readonly ifIncomplete?: string;
  /** If set, a button with this text then repeats the action. `step` must begin again after its end. */
  readonly repeatVerb?: string;
}

interface Planning {
  readonly queues: readonly Queue[];
  /** Aborts when the dialog closes. */
  readonly signal: AbortSignal;
  /** Shows how far the counting is. */
  setTitle(title: string): void;
}

type Planner = (planning: Planning) => Plan | Promise<Plan>;

export function askMany(planner: Planner): void {
  openDialog((queues, close) => <LongAction {...{ planner, queues, close }} />);
}

interface LongActionProps {
  readonly planner: Planner;
  readonly queues: readonly Queue[];
  close(): void;
}

type Phase = "asking" | "acting" | "stopping" | "stopped" | "ended";

function LongAction({ planner, queues, close }: LongActionProps): JSX.Element {
  const [counting, setTitle] = useState("Counting…");
  const [plan, setPlan] = useState<Plan>();
  const [phase, setPhase] = useState<Phase>("asking");
  const [tally, setTally] = useState(NOTHING);
  const [error, setError] = useState("");
  const closing = useRef(new AbortController()).current;
  const wantsStop = useRef(false);

  useLayoutEffect(() => {
    Promise.try(planner, { queues, signal: closing.signal, setTitle }).then(setPlan, (failure: Error) => {
      setTitle("Nothing was changed");
      setError(failure.message);
    });
    return () => closing.abort();
  }, []);

  async function carryOut(plan: Plan): Promise<void> {
    // A repeat keeps only the count. It reports the leftovers anew, so they would be listed twice.
    let sum = tally.isDone ? { ...NOTHING, changed: tally.changed, isUnsure: tally.isUnsure } : tally;
    setTally(sum);
    let hasFailed = false;
    wantsStop.current = false;
    setPhase("acting");
    setError("");
    try {
      while (!sum.isDone && !wantsStop.current && !closing.signal.aborted) {
        sum = sumOf(sum, await plan.step());
        setTally(sum);
      }
    } catch (failure) {
      hasFailed = true;
      setError(`${(failure as Error).message.replace(/[^.?]$/, "$&.")} ${UNCOUNTED}`);
    }
    await refresh();
    if (plan.notice && isAsConfirmed(sum)) {
      notify(plan.notice(sum.changed));
      close();
    } else if (closing.signal.aborted) {
      const left = sum.isDone ? sum.isIncomplete && plan.ifIncomplete : "It has stopped.";
      notify(`${resultOf(plan, sum)}. ${hasFailed ? UNCOUNTED : left || ""}`);
    } else setPhase(sum.isDone ? "ended" : "stopped");
  }

  const stop = () => {
    wantsStop.current = true;
    setPhase("stopping");
  };
  const isActing = phase === "acting" || phase === "stopping";
  const repeatVerb = phase === "ended" && tally.isIncomplete ? plan?.repeatVerb : undefined;
  const title = plan === undefined ? counting : phase === "asking" ? plan.title : resultOf(plan, tally);
  return (
    <Modal title={title} close={close}>
      <div class="question">
        {/* The text stays while it acts, so that Stop is where Close was. */}
        {(phase === "asking" || isActing) && plan?.text}
        {phase === "stopped" && <p>It has stopped. You can continue safely.</p>}
        {plan && !isActing && <Leftovers plan={plan} tally={tally} />}
      </div>
      {error !== "" && (
        <p class="error" role="alert">
          {error}
        </p>
      )}
      <footer>
        <button type="button" aria-disabled={phase === "stopping"} onClick={isActing ? stop : close}>
          {phase === "stopping" ? "Stopping…" : isActing ? "Stop" : "Close"}
        </button>
        {isActing && <Progress total={plan?.total} tally={tally} />}
        {plan !== undefined && plan.total !== 0 && (
          <ActionButton
            class={plan.isDangerous ? "danger" : "primary"}
            applies={phase !== "ended" || repeatVerb !== undefined}
            onClick={() => whileBusy(() => carryOut(plan))}
          >
            {phase === "stopped" ? "Continue" : (repeatVerb ?? plan.verb)}
          </ActionButton>
        )}
      </footer>
    </Modal>
  );
}

const UNCOUNTED = "The last request may have changed more.";

function isAsConfirmed({ isDone, cancelled, refused, stale, isUnsure, isIncomplete }: Tally): boolean {
  return isDone && cancelled + refused.length + stale.length === 0 && !isUnsure && !isIncomplete;
}

/** Returns a line such as `42 of 500 failed jobs deleted`. */
function resultOf({ total, noun, outcome }: Plan, { changed, isUnsure }: Tally): string {
  const many =
    total === undefined
      ? counted(changed, noun)
      : `${changed.toLocaleString("en")} of ${counted(total, noun)}`;
  return `${isUnsure ? "At least " : ""}${many} ${outcome}`;
}

function Progress({ total, tally }: { readonly total: number | undefined; readonly tally: Tally }) {
  const tried = tally.changed + tally.cancelled + tally.refused.length + tally.stale.length;
  return <progress aria-label="Progress" max={total} value={total && tried} />;
}

/** Lists everything that did not go as confirmed. */
function Leftovers({ plan, tally }: { readonly plan: Plan; readonly tally: Tally }) {
  const { cancelled, refused, stale, isUnsure, isIncomplete } = tally;
  return (
    <>
      {cancelled > 0 && <p>{counted(cancelled, "run")} will be cancelled instead.</p>}
      {isIncomplete && (
        <p class="error" role="alert">
          {plan.ifIncomplete}
        </p>
      )}
      <Named title={plan.refusedOutcome ?? "refused"} jobs={refused} />
      <Named title="had moved on" jobs={stale}>
        <p>
          They had changed or left since they were listed, so they were skipped.
          {isUnsure && ` The request that failed may have ${plan.outcome} them.`}
        </p>
      </Named>
    </>
  );
}

interface NamedProps {
  readonly title: string;
  readonly jobs: readonly (Listed & { readonly reason?: string })[];
  readonly children?: ComponentChildren;
}

function Named({ title, jobs, children }: NamedProps) {
  if (jobs.length === 0) return null;
  return (
    <section>
      <h3>
        {count(jobs.length)} {title}
      </h3>
      {children}
      <ShortList>
        {jobs.map(({ queue, id, reason = "" }, i) => (
          // Ids may repeat.
          <li key={i}>
            <JobLink queue={queue} id={id} /> {visible(reason)}
          </li>
        ))}
      </ShortList>
    </section>
  );
}
