/**
 * The loop's state and budget as other code sees them. It may read them, and call the verbs that are named
 * here. A view is the same object under a narrower type, so it costs nothing.
 *
 * @module
 */
import type { Chain, Chained } from "../util/linked_list.ts";
import type { DrainBudget } from "./budget/budget.ts";
import type { Connections } from "./budget/connections.ts";
import type { JobCosts } from "./budget/job_costs.ts";
import type { Budget } from "./budget/questions.ts";
import type { RequestBudget } from "./budget/request_budget.ts";
import type { TimeBudget } from "./budget/time_budget.ts";
import type { WaitPolicy } from "./budget/waiting.ts";
import type { ClaimSize } from "./claim_size.ts";
import {
  type Claim,
  HandlerCall,
  type HeldJob,
  type Lease,
  type OutgoingVerdict,
  type Request,
} from "./held_work.ts";
import type { QueueState } from "./queue_state.ts";
import type { WorkerState } from "./worker_state.ts";

type Scalar = number | string | boolean | undefined;

/** The scalars of `T` and the named members, read-only. Its other methods and objects are hidden. */
type View<T, Named extends keyof T = never> = {
  readonly [Name in keyof T as T[Name] extends Scalar ? Name : Extract<Name, Named>]: T[Name];
};

// --- held work ---

export interface JobView extends Readonly<HeldJob> {
  readonly lease: Readonly<Lease>;
}

interface VerdictView extends OutgoingVerdict {
  readonly job: JobView;
}

export interface RequestView extends Readonly<Request> {
  readonly verdicts: readonly VerdictView[];
  readonly renew: readonly Readonly<Lease>[];
  readonly claim: Readonly<Claim> | undefined;
}

interface ListNodeView extends Readonly<Chained> {
  readonly before: ListNodeView | undefined;
  readonly after: ListNodeView | undefined;
}

export interface CallView extends Readonly<Omit<HandlerCall, keyof Chained>>, ListNodeView {
  readonly held: readonly JobView[];
}

/** The base class of a runner's calls. */
export const CallView: new (held: readonly JobView[], startedAt: number) => CallView = HandlerCall;

// --- state ---

type QueueGetter = "options" | "limits" | "can" | "upkeep" | "canAfford" | "roomToClaimAt";
type WaitingJobMethod = "addWaiting" | "skip" | "release" | "stopTaking";
type RunningJobMethod = "addCall" | "markStarted" | "saveBy" | "dropSave" | "removeCall" | "chargeCall";
type VerdictMethod = "addVerdict" | "setAck" | "setPendingEnd" | "markNeedsPerson" | "forgetJob";
type PollingMethod = "setWatched" | "takeWake" | "pollNow" | "setNextPoll" | "wake" | "checkForCancel";
type UpkeepMethod = "noteUpkeep" | "beginSideRequest" | "endSideRequest";
type QueueMethod = WaitingJobMethod | RunningJobMethod | VerdictMethod | PollingMethod | UpkeepMethod;

export interface QueueView<Call extends CallView = CallView>
  extends View<QueueState<Call>, QueueGetter | QueueMethod> {
  readonly worker: WorkerView;
  readonly claimSize: View<ClaimSize, "noteJobTime">;
  readonly leases: readonly Readonly<Lease>[];
  readonly waiting: readonly JobView[];
  readonly lastChances: readonly JobView[];
  readonly calls: View<Chain<Call>, "all">;
  readonly verdicts: readonly VerdictView[];
  readonly saves: { readonly size: number };
  readonly requests: readonly RequestView[];
}

type WorkerMethod = "pollAgain" | "onWorkInUnopened" | "handlerReturnedAfter" | "takeBlockedMs";

export interface WorkerView
  extends View<WorkerState<QueueState>, "inEmptyContext" | "runDetached" | WorkerMethod> {
  readonly queues: readonly QueueView[];
}

// --- a drain's budget ---

type BudgetGetter = "refusesStep" | "hasRoomForQueue" | "nextMemo";
type BudgetMethod = "setFallbackMemo" | "noteQueuesOpened" | "noteError" | "countStep";
type ReserveMethod = "putAside" | "freeSetAside" | "withSetAside" | "reserveForUpkeep" | "upkeepLock";
type FetchBudgetMethod = "untilFetchFits" | "takeFetch" | "countRedirect" | "noteLimitHit" | "close";

/** The methods of `Budget` take a `QueueState`, so only the loop can call them. */
export interface BudgetView
  extends View<DrainBudget, BudgetGetter | BudgetMethod | keyof Budget<QueueState>> {
  readonly time: View<TimeBudget, "beginOpening">;
  readonly requests: View<
    RequestBudget,
    "has" | "keptForLeases" | "paysForCalls" | ReserveMethod | FetchBudgetMethod
  >;
  readonly connections: View<Connections, "run" | "onAborted">;
  readonly waiting: View<WaitPolicy, "waitsForDelay" | "countPoll">;
  readonly costsOf: (queue: QueueView) => View<JobCosts>;
}
