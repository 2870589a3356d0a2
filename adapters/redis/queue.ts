import type {
  BrokerLimits,
  BrokerQueue,
  ClaimReply,
  ClaimRequest,
  ClearedState,
  Delivery,
  Enqueued,
  ExchangeReply,
  ExchangeRequest,
  FindOptions,
  GroupChange,
  GroupQuery,
  JobListener,
  JobState,
  JobWatch,
  KeyLimit,
  LimitedKey,
  MovedBatch,
  NewJob,
  PeekedJob,
  PeekOptions,
  QueueOverview,
  QueueRules,
  QueueSettings,
  QueueSizes,
  RecordPage,
  RecordQuery,
  RecordWrite,
  RefAction,
  RenewResult,
  Settlement,
  SettleResult,
  SignalResult,
  StoredGroup,
  Watch,
} from "../../src/broker.ts";
import { absentError, closedError } from "../kit/checked_queue.ts";
import { ALL_STATES, BrokerError, BrokerRefusedError, UNFINISHED } from "../kit/core.ts";
import { markExpired } from "../kit/expiry.ts";
import { joinCalls } from "../kit/joined_calls.ts";
import { messagesOfDeleted } from "../kit/messages.ts";
import { looseLimits, MAX_MOVED_BYTES } from "../kit/offers.ts";
import { type Outcome, toEnqueued } from "../kit/outcomes.ts";
import { changeGroup, listGroups } from "./admin/groups.ts";
import { clearJobs, redriveJobs } from "./admin/manage.ts";
import { movedArgs, readBatch } from "./admin/move.ts";
import { peekJobs } from "./admin/pages.ts";
import { readPeeked } from "./admin/peek.ts";
import { changeByRefs, findByRefs } from "./admin/refs.ts";
import { type Search, searchByIds } from "./admin/search.ts";
import { readFull, readOverdue, readSizes } from "./admin/sizes.ts";
import type { RedisConnection } from "./connection/connection.ts";
import {
  type EvictionInfo,
  evictionBaseline,
  evictionProblem,
  orPlainInfo,
  readEvictionInfo,
  restartWarning,
  VANISHED,
} from "./connection/data_loss.ts";
import { describeFull, KEY_FULL, missingRights, RequestFailure } from "./connection/errors.ts";
import { PermissionCheck } from "./connection/permissions.ts";
import { MAX_STEP_JOBS, MAX_STEPS, type ScriptCaller } from "./connection/steps.ts";
import type { RedisClient } from "./connection/transport.ts";
import { deliverMessages, hasMessages } from "./delivery/messages.ts";
import { HOLDS_ID, type ListLengths, planSettlements, tokensOf } from "./delivery/settle.ts";
import { type RedisSource, sourceArgs } from "./delivery/sources.ts";
import { watchSource } from "./delivery/watch.ts";
import { countJobs, exceedsRequest, splitIntoParts, splitIntoSteps } from "./enqueue_parts.ts";
import { readRecord } from "./format/job_record.ts";
import { queryArgs, readPage, readSummary, writeArgs } from "./format/queue_records.ts";
import { SETTLED } from "./scripts/base/head.ts";
import {
  ABANDON,
  ENQUEUE,
  EXCHANGE,
  FORGET,
  KEY_LIMITS,
  MOVE_IN,
  MOVE_OUT,
  OPEN,
  PAUSE,
  QUEUE_RECORDS,
  SIZES,
  STAGE,
  WATCH_JOB,
} from "./scripts/mod.ts";
import { historyArgs } from "./scripts/storage/history.ts";
import type { ResolvedRedisOptions } from "./settings.ts";

/** How long Redis keeps the first parts of a large enqueue while the others are on their way. */
const KEEP_PART_MS = 600_000;
/** The last arguments of an exchange without renewals, a claim and a history. */
const ONLY_SETTLES = ["0", "0", "0", "", "0", "0", "0", ""];
/** An exchange that only continues the queue's upkeep: its outbox, messages, their index, or a recount. */
const CATCH_UP = ["0", "", "0", ...ONLY_SETTLES];
/** An exchange that tries waiting verdicts and a step of the outbox, and fails if Redis refuses the step. */
const SEND_OUTBOX = ["", "", "0", ...ONLY_SETTLES];
const MAX_CATCH_UP_STEPS = 20;
/** The meanings of the digits that the enqueue script returns. */
const OUTCOMES: readonly Outcome[] = ["added", "duplicate", "otherKey"];

/** The state of a job that was searched for, and the rest of the script's reply. */
interface Searched {
  readonly state: JobState | undefined;
  readonly details: unknown[];
}

export class RedisQueue implements BrokerQueue {
  readonly name: string;
  readonly limits: BrokerLimits;
  readonly #settings: QueueSettings;
  readonly #connection: RedisConnection;
  readonly #client: RedisClient;
  readonly #keys: string[];
  readonly #source: RedisSource | undefined;
  readonly #prefix: string;
  readonly #permissions: PermissionCheck;
  /** The generation this handle saw; `''` before it saw any. A queue whose keys were lost begins another. */
  #generation = "";
  #memo: string | undefined;
  /** The first enqueue checks what {@linkcode open} checks, in the same request. */
  readonly opensOnEnqueue = true;
  readonly peeksSignals = true;
  #isOpen = false;
  #isChecked = false;
  #evictedBefore = 0;
  /** The primary that has counted those evictions. */
  #countedBy: string | undefined;
  #verifiedAt = 0;
  /** How many claims in a row brought no job, because the queue's upkeep came first. */
  #heldUpClaims = 0;
  readonly #listLengths: ListLengths = new Map();
  readonly #find = this.#sharingPipelines("find");
  readonly #runNow = this.#sharingPipelines("runNow");

  constructor(name: string, settings: QueueSettings, connection: RedisConnection) {
    const { options } = connection;
    this.name = name;
    this.limits = looseLimits(settings.leaseMs, options.maxBodyBytes);
    this.#settings = settings;
    this.#connection = connection;
    this.#client = connection.client(settings.requestTimeoutMs);
    // A cluster keeps keys together that have the same text in braces.
    const base = `${options.prefix}:{${name}}:`;
    this.#source = Object.hasOwn(options.sources, name) ? options.sources[name] : undefined;
    this.#keys = [`${base}queue`, ...(this.#source ? [this.#source.list] : [])];
    this.#prefix = base;
    this.#permissions = new PermissionCheck(options.url, options.token, this.#keys);
  }

  get memo(): string | undefined {
    return this.#memo;
  }

  async open(): Promise<void> {
    const creates = this.#settings.create === false ? "" : "1";
    const reply = await this.#run("open", OPEN, [
      this.#connection.randomId(),
      creates,
      rulesText(this.#settings.rules),
      await this.#permissions.argument(),
    ]);
    const [, generation, stats, memory, memo, persistence, denied] = reply;
    if (typeof generation !== "string") throw this.#unexpectedReply("open");
    if (typeof denied === "string" && denied !== "")
      throw missingRights(denied, this.#client.login).during("open", this.#client.origin);
    this.#permissions.pass();
    const info = await orPlainInfo(this.#client, "open", [stats, memory, persistence].join("\n").trim());
    let signs = readEvictionInfo(info);
    if (signs.policy === undefined) signs = { ...signs, policy: await this.#askPolicy() };
    if (!this.#isOpen) this.#evictedBefore = signs.evicted ?? 0;
    this.#judge("open", signs);
    this.#warnOfLoss(info);
    this.#generation = generation;
    this.#memo = typeof memo === "string" && memo !== "" ? memo : undefined;
    this.#verifiedAt = performance.now();
    this.#isOpen = true;
    this.#isChecked = true;
  }

  async enqueue(
    requestId: string,
    jobs: readonly NewJob[],
    options?: { readonly mayBePartial?: boolean | undefined },
  ): Promise<readonly Enqueued[]> {
    const parts = splitIntoParts(jobs, this.#connection.options.maxRequestBytes);
    for (let at = 0; at < parts.length - 1; at++) {
      const part = parts[at] as string[];
      await this.#run("enqueue", STAGE, [requestId, String(at + 1), String(KEEP_PART_MS), ...part]);
    }
    const checks = this.#isChecked ? [] : this.#firstChecks();
    const checkArgs = [checks.join(" "), checks.length > 0 ? await this.#permissions.argument() : ""];
    const founding = this.#generation || this.#connection.randomId();
    const window = String(this.#settings.dedupeWindowMs);
    const last = parts.at(-1) as string[];
    // The steps are the same without pipelines, because a resent request must find their receipts.
    const inSteps = options?.mayBePartial && parts.length === 1 && this.#client.runAll;
    const steps = inSteps ? splitIntoSteps(jobs, last) : [last];
    const nameOf = (step: number): string => (step === 0 ? requestId : `${requestId}|${step}`);
    const replies = await this.#runAll(
      "enqueue",
      ENQUEUE,
      steps.map((args, at) =>
        at === 0
          ? [...checkArgs, founding, requestId, window, String(parts.length - 1), ...args]
          : ["", "", founding, nameOf(at), window, `request:${nameOf(at - 1)}`, ...args],
      ),
    );
    const [, generation, first, persistence] = replies[0] ?? [];
    if (typeof generation !== "string" || typeof first !== "string") throw this.#unexpectedReply("enqueue");
    const digits = steps.map((args, at) => replies[at]?.[2] || "0".repeat(countJobs(args))).join("");
    const receivers = replies.flatMap((reply) => reply[4] ?? []);
    this.#generation = generation;
    this.#isChecked = true;
    if (checks.length > 0) this.#permissions.pass();
    if (persistence) this.#warnOfLoss(persistence);
    if (hasMessages(receivers)) await this.#deliver("enqueue", receivers);
    return jobs.map((job, at) => toEnqueued(job.id, OUTCOMES[Number(digits[at])]));
  }

  async claim(request: ClaimRequest): Promise<ClaimReply> {
    const reply = await this.#exchange("claim", { settle: [], renew: [], claim: request });
    return reply.claimed as ClaimReply;
  }

  async settle(settlements: readonly Settlement[]): Promise<readonly SettleResult[]> {
    return (await this.#exchange("settle", { settle: settlements, renew: [] })).settled;
  }

  async renew(leaseIds: readonly string[]): Promise<readonly RenewResult[]> {
    return (await this.#exchange("renew", { settle: [], renew: leaseIds })).renewed;
  }

  exchange(request: ExchangeRequest): Promise<ExchangeReply> {
    return this.#exchange("exchange", request);
  }

  async abandon(leaseIds: readonly string[]): Promise<void> {
    await this.#run("abandon", ABANDON, [...leaseIds]);
  }

  async watch(
    onWake: () => void,
    onEnd: (error: Error) => void,
    onCancel: (jobId: string) => void = () => {},
  ): Promise<Watch> {
    const silenceMs = this.#connection.options.watchSilenceMs;
    const options = { channel: `${this.#prefix}wake`, silenceMs, onWake: () => onWake(), onCancel, onEnd };
    const unsubscribe = await this.#client.subscribe(options);
    const unwatch = this.#source && watchSource(this.#client, this.#source.list, onWake);
    const close = () => {
      unsubscribe();
      unwatch?.();
    };
    if (this.#connection.isClosed) {
      close();
      throw closedError("redis", "watch");
    }
    const end = this.#connection.keep(close);
    return { close: async () => end() };
  }

  async watchJob(id: string, listener: JobListener): Promise<JobWatch> {
    const channel = `${this.#prefix}jobs${listener.onPublish ? `:${id}` : ""}`;
    const watch = await this.#connection.jobSubscription(channel, this.#client, id).watch(id, listener);
    const args = [id, listener.onPublish ? "p" : listener.endsOnly ? "e" : "s", String(listener.forMs)];
    const [, hasEnded] = await this.#run("watch", WATCH_JOB, args).catch(async (error: unknown) => {
      await watch.close();
      throw error;
    });
    return { ...watch, isBeforeEnd: hasEnded === 0 };
  }

  async publish(id: string, text: string): Promise<boolean> {
    return (
      Number(await this.#client.command("publish", "PUBLISH", `${this.#prefix}jobs:${id}`, `p ${text}`)) > 0
    );
  }

  async sizes(): Promise<QueueSizes> {
    return readSizes(await this.#run("sizes", SIZES, []));
  }

  async overview(): Promise<QueueOverview> {
    const reply = await this.#run("overview", SIZES, ["1"]);
    const history = reply.at(-1);
    if (!Array.isArray(history)) throw this.#unexpectedReply("overview");
    const drainNote = reply.at(-5);
    const noted = typeof drainNote === "string" && drainNote !== "" && { drainNote };
    return { sizes: readSizes(reply), history, ...readOverdue(reply), ...readFull(reply), ...noted };
  }

  peek(state: JobState, limit: number, options: PeekOptions = {}): Promise<readonly PeekedJob[]> {
    const { maxReplyBytes } = this.#connection.options;
    return peekJobs(this.#caller("peek"), this.#prefix, state, limit, options, maxReplyBytes);
  }

  async clear(states: readonly ClearedState[]): Promise<number> {
    const [cleared, receivers] = await clearJobs(this.#caller("clear"), states);
    await this.#deliver("clear", receivers);
    return cleared;
  }

  redrive({ ids, limit }: { readonly ids?: readonly string[]; readonly limit: number }): Promise<number> {
    return redriveJobs(this.#caller("redrive"), limit, ids);
  }

  async find(
    id: string,
    states: readonly JobState[] = ALL_STATES,
    options?: FindOptions,
  ): Promise<PeekedJob | undefined> {
    const { state, details } = await this.#find({ id, states, ...options });
    const [text, at = ""] = details;
    return state && readPeeked(this.#prefix, state, [[String(text), String(at)]])[0];
  }

  cancel(id: string): Promise<JobState | undefined> {
    return this.#cancel(id, ALL_STATES);
  }

  async #cancel(id: string, states: readonly JobState[]): Promise<JobState | undefined> {
    const { state, details } = await this.#search("cancel", id, states);
    const [queues, hasMore] = details;
    await this.#deliver("cancel", queues);
    const other = hasMore && (await this.#cancel(id, UNFINISHED));
    return ALL_STATES.find((one) => one === state || one === other);
  }

  findRefs(refs: readonly string[], withBodies: boolean): Promise<readonly PeekedJob[]> {
    const { maxReplyBytes } = this.#connection.options;
    return findByRefs(this.#caller("findRefs"), this.#prefix, refs, withBodies, maxReplyBytes);
  }

  async changeRefs(action: RefAction, refs: readonly string[]): Promise<readonly string[]> {
    const [changed, receivers] = await changeByRefs(this.#caller("changeRefs"), this.#prefix, refs, action);
    await this.#deliver("changeRefs", receivers);
    return changed;
  }

  async forget(id: string, doneAt: number = Number.MAX_SAFE_INTEGER): Promise<boolean> {
    return (await this.#forgetTogether([id, String(doneAt)])) === 1;
  }

  readonly #forgetTogether = joinCalls(MAX_STEP_JOBS, async (jobs: readonly string[][]) =>
    (await this.#run("forget", FORGET, jobs.flat())).slice(1),
  );

  async signal(
    id: string,
    name: string,
    value: string,
    reserve = 0,
    unlessDead = false,
  ): Promise<SignalResult> {
    const { details } = await this.#search("signal", id, ALL_STATES, [
      name,
      value,
      String(reserve),
      unlessDead ? "dead" : "",
    ]);
    return (details[0] ?? "unknown") as SignalResult;
  }

  async runNow(id: string): Promise<JobState | undefined> {
    const { state } = await this.#runNow({ id, states: ALL_STATES });
    // The next job with this id may be delayed already. See `NewJob.unique`.
    if (state === "held") return (await this.#runNow({ id, states: ["delayed"] })).state ?? state;
    return state;
  }

  groups(query: GroupQuery): Promise<readonly StoredGroup[]> {
    return listGroups(this.#caller("groups"), query);
  }

  changeGroup(change: GroupChange): Promise<boolean> {
    return changeGroup(this.#caller("changeGroup"), change);
  }

  async readRecords(query: RecordQuery): Promise<RecordPage> {
    const [, pairs, more] = await this.#run("readRecords", QUEUE_RECORDS, queryArgs(query));
    if (!Array.isArray(pairs)) throw this.#unexpectedReply("readRecords");
    const page = readPage(pairs, more === 1);
    if (query.kind !== "named" || !page.hasMore || pairs.length === 0) return page;
    // The records did not fit into one reply, so the rest is read now.
    const found = new Set(page.records.map(({ name }) => name));
    const rest = await this.readRecords({ ...query, names: query.names.filter((name) => !found.has(name)) });
    return { ...rest, records: [...page.records, ...rest.records] };
  }

  async writeRecords(writes: readonly RecordWrite[], jobs: readonly NewJob[]): Promise<boolean> {
    const args = writeArgs(writes, jobs, this.#settings.dedupeWindowMs);
    return (await this.#run("writeRecords", QUEUE_RECORDS, args))[1] === 1;
  }

  async pause(forMs?: number): Promise<void> {
    await this.#run("pause", PAUSE, [forMs === undefined ? "" : String(forMs)]);
  }

  async resume(): Promise<void> {
    await this.#run("resume", PAUSE, ["0"]);
  }

  async limitKey(key: string, limit?: KeyLimit): Promise<boolean> {
    return (await this.#run("limitKey", KEY_LIMITS, [key, limit ? JSON.stringify(limit) : ""]))[1] === 1;
  }

  async limitedKeys(): Promise<readonly LimitedKey[]> {
    const [, keys, limits] = await this.#run("limitedKeys", KEY_LIMITS, []);
    if (!Array.isArray(keys) || !Array.isArray(limits)) throw this.#unexpectedReply("limitedKeys");
    return keys.map((key, at) => ({ key, ...JSON.parse(limits[at]) }));
  }

  async moveOut(limit: number, arrivedId = ""): Promise<MovedBatch | undefined> {
    const maxBytes = Math.min(MAX_MOVED_BYTES, this.#connection.options.maxReplyBytes);
    const args = [
      String(Math.min(limit, MAX_STEP_JOBS)),
      String(maxBytes),
      arrivedId,
      this.#connection.randomId(),
    ];
    const [, batch] = await this.#run("moveOut", MOVE_OUT, args);
    if (batch === "messages") {
      await deliverMessages(this.#caller("moveOut"), [this.name]);
      return this.moveOut(limit);
    }
    if (batch === "outbox") {
      await this.#run("moveOut", EXCHANGE, SEND_OUTBOX);
      return this.moveOut(limit);
    }
    if (!Array.isArray(batch)) throw this.#unexpectedReply("moveOut");
    return readBatch(batch.map(String));
  }

  async moveIn({ id, jobs }: MovedBatch): Promise<number> {
    const window = String(this.#settings.dedupeWindowMs);
    let added = 0;
    // One by one, so that no job overtakes those of a step that has failed.
    for (let from = 0; from < jobs.length; from += MAX_STEP_JOBS) {
      const some = jobs.slice(from, from + MAX_STEP_JOBS);
      // A batch that arrives again may lack some jobs, so a position alone does not name a step.
      const step = from + some.length < jobs.length ? `|${from}|${some.at(-1)?.id}` : "";
      const args = [id, step, String(added), window, ...movedArgs(some)];
      added = Number((await this.#run("moveIn", MOVE_IN, args))[1]);
    }
    return added;
  }

  /** Returns the checks of a handle's first enqueue. */
  #firstChecks(): string[] {
    const checks = ["persistence"];
    if (this.#connection.options.onEvictions === "refuse") checks.push("eviction");
    return checks;
  }

  /** Never rejects: the call that sent the messages has taken effect, and claims deliver them too. */
  async #deliver(verb: string, queues: unknown): Promise<void> {
    await deliverMessages(this.#caller(verb), queues).catch(() => {});
  }

  /** Returns a search whose concurrent calls share a pipeline, if the server has those. */
  #sharingPipelines(verb: "find" | "runNow"): (search: Search) => Promise<Searched> {
    const together = joinCalls(MAX_STEPS, (all: readonly Search[]) => this.#searchAll(verb, all));
    return async (search) =>
      this.#client.runAll !== undefined && !this.#client.lacksPipeline
        ? together(search)
        : ((await this.#searchAll(verb, [search]))[0] as Searched);
  }

  /** Carries out a call for one job. */
  async #search(
    verb: "cancel" | "signal",
    id: string,
    states: readonly JobState[],
    more?: readonly string[],
  ): Promise<Searched> {
    return (await this.#searchAll(verb, [{ id, states, more }]))[0] as Searched;
  }

  async #searchAll(verb: string, searches: readonly Search[]): Promise<Searched[]> {
    const replies = await searchByIds(
      this.#caller(verb),
      verb,
      searches,
      this.#connection.options.maxReplyBytes,
    );
    return replies.map(([, next, , state, ...details]) => {
      if (next !== 0) throw this.#unexpectedReply(verb);
      return { state: ALL_STATES.find((one) => one === state), details };
    });
  }

  /** @param refusal the error of this request's first try, which has found a key full. */
  async #exchange(verb: string, request: ExchangeRequest, refusal?: Error): Promise<ExchangeReply> {
    const { claim, renew, settle, remember, history } = request;
    if ((claim ?? remember ?? history) === undefined && settle.length + renew.length === 0) {
      return { settled: [], renewed: [] };
    }
    // Over TCP, one step saves commands. Without pipelines, it saves requests.
    const inSteps = this.#client.runAll !== undefined && !this.#client.lacksPipeline;
    const maxJobs = inSteps ? MAX_STEP_JOBS : Infinity;
    const plan = planSettlements(settle, this.#listLengths, maxJobs, refusal !== undefined);
    const { maxReplyBytes, maxRequestBytes, verifyEveryMs } = this.#connection.options;
    if (exceedsRequest(plan.steps, maxRequestBytes))
      return refusal ? Promise.reject(refusal) : this.#exchangeInParts(verb, request);
    const verify = performance.now() - this.#verifiedAt >= verifyEveryMs;
    const leaseMs = String(this.limits.leaseMs);
    const steps = plan.steps.slice(0, -1).map((args) => [leaseMs, "", ...args, ...ONLY_SETTLES]);
    if (claim && inSteps && this.#heldUpClaims > 1)
      steps.push(...Array(Math.min(this.#heldUpClaims ** 2, MAX_CATCH_UP_STEPS)).fill(CATCH_UP));
    const lastStep = (settling: string[], maxKeyed: number): string[] => [
      leaseMs,
      remember === undefined ? "" : `=${remember}`,
      ...settling,
      String(renew.length),
      ...renew,
      claim !== undefined && verify ? "1" : "0",
      String(claim?.max ?? 0),
      claim?.leaseId ?? "",
      String(Math.min(claim?.maxBytes ?? maxReplyBytes, maxReplyBytes)),
      String(largestRecord(this.#connection.options)),
      String(maxKeyed),
      ...historyArgs(history),
    ];
    const max = claim?.max ?? 0;
    steps.push(lastStep(plan.steps.at(-1) as string[], inSteps ? MAX_STEP_JOBS : max));
    let replies: unknown[][];
    try {
      replies = await this.#runAll(verb, EXCHANGE, steps, () => [lastStep(plan.asOneStep(), max)]);
    } catch (error) {
      const isFull = error instanceof BrokerError && error.message.includes(KEY_FULL);
      if (!isFull || refusal || settle.every(({ verdict }) => verdict.kind === "save")) throw error;
      // The refused script has marked the queue, so the next one sets aside what does not fit.
      return this.#exchange(verb, request, error);
    }
    const [, , renewals, stats, memory, nextDue, records, cancelled, summary, entries] = replies.at(-1) ?? [];
    const letters = replies.flatMap((reply) => reply[1]);
    const settled = plan.results(letters);
    if (
      settled === undefined ||
      typeof renewals !== "string" ||
      renewals.length !== renew.length ||
      !Array.isArray(records)
    ) {
      throw this.#unexpectedReply(verb);
    }
    if (claim !== undefined && verify)
      await this.#verify(verb, await orPlainInfo(this.#client, verb, `${stats}\n${memory}`.trim()), claim);
    const isCatchingUp = nextDue === "outbox";
    const nextDueMs = isCatchingUp ? 0 : Number(nextDue);
    if (claim) this.#heldUpClaims = records.length === 0 && nextDueMs === 0 ? this.#heldUpClaims + 1 : 0;
    const obstacles = replies.flatMap((reply) => (reply[10] ?? []) as [string, string, string?][]);
    const duplicates = replies.flatMap((reply) => (reply[12] ?? []) as [string, string][]);
    const deliveries = claim ? deliveriesOf(claim.leaseId, records) : [];
    const ratedAt = replies.at(-1)?.[11];
    return {
      settled,
      ...(obstacles.length > 0 && {
        warnings: obstacles.map(([id, why, key]) =>
          key ? asideWarning(id, key) : deadWarning(id, JSON.parse(why)),
        ),
      }),
      ...(duplicates.length > 0 && { duplicates: duplicates.map(([queue, id]) => ({ queue, id })) }),
      ...(settle.length > 0 && (letters as string[]).every((one) => one === "K") && { hasKept: true }),
      renewed: renew.map((id, at) => (renewals[at] === "h" ? heldLease(id, cancelled) : "lost")),
      claimed: claim && {
        deliveries: ratedAt ? markExpired(deliveries, Number(ratedAt)) : deliveries,
        nextDueMs: nextDueMs < 0 ? undefined : nextDueMs,
        ...(isCatchingUp && { isCatchingUp }),
        ...readSummary(summary),
      },
      ...(Array.isArray(entries) && { history: entries }),
    };
  }

  /** Sends verdicts whose saved texts, results and next jobs are too large for one request. */
  async #exchangeInParts(verb: string, request: ExchangeRequest): Promise<ExchangeReply> {
    const { settle } = request;
    const [first] = settle;
    if (first !== undefined && settle.length === 1) {
      // The job becomes a dead letter.
      // Otherwise its verdict, which fits no request, would be resent for ever.
      const error =
        "The job's saved text, its result or its next jobs are larger than a request may be " +
        `(${this.#connection.options.maxRequestBytes} bytes); make them smaller, or raise maxRequestBytes`;
      const { delivery } = first;
      const messages = messagesOfDeleted({ queue: this.name, id: delivery.id }, delivery.headers);
      const keepIdMs = "keepIdMs" in first.verdict ? first.verdict.keepIdMs : undefined;
      const verdict = { kind: "dead", error, messages, keepIdMs } as const;
      const buried = await this.#exchange(verb, { ...request, settle: [{ delivery, verdict }] });
      const reply = {
        ...buried,
        warnings: buried.settled[0] === "done" ? [deadWarning(delivery.id, error)] : [],
      };
      // The handler must not go on as if its save had taken effect.
      return first.verdict.kind === "save" ? { ...reply, settled: ["lost"] } : reply;
    }
    const half = settle.length >> 1;
    const {
      settled,
      warnings = [],
      duplicates = [],
    } = await this.#exchange(verb, {
      settle: settle.slice(0, half),
      renew: [],
    });
    const rest = await this.#exchange(verb, { ...request, settle: settle.slice(half) });
    return {
      ...rest,
      settled: [...settled, ...rest.settled],
      warnings: [...warnings, ...(rest.warnings ?? [])],
      duplicates: [...duplicates, ...(rest.duplicates ?? [])],
      hasKept: false,
    };
  }

  #caller(verb: string): ScriptCaller {
    return Object.assign(this.#run.bind(this, verb), { all: this.#runAll.bind(this, verb) });
  }

  async #run(verb: string, script: string, args: string[]): Promise<unknown[]> {
    const sent = this.#client.run(verb, script, this.#keys, this.#argsOf(args));
    return this.#checked(verb, await sent.catch((error: unknown) => this.#rethrow(error)));
  }

  async #runAll(
    verb: string,
    script: string,
    steps: readonly string[][],
    unpiped: () => readonly string[][] = () => steps,
  ): Promise<unknown[][]> {
    if (steps.length === 1 || this.#client.runAll === undefined) {
      const replies: unknown[][] = [];
      for (const args of steps) replies.push(await this.#run(verb, script, args));
      return replies;
    }
    const listsOf = (some: readonly string[][]): string[][] => some.map((args) => this.#argsOf(args));
    const sent = this.#client.runAll(verb, script, this.#keys, listsOf(steps), () => listsOf(unpiped()));
    const replies = await sent.catch((error: unknown) => this.#rethrow(error));
    return replies.map((reply) => this.#checked(verb, reply));
  }

  #rethrow(error: unknown): never {
    // A permission may have been withdrawn. The next handle then asks Redis again.
    if (!(error instanceof BrokerError && error.unchanged)) this.#permissions.forget();
    throw error;
  }

  /** Returns a script's reply if it begins with `ok`. */
  #checked(verb: string, reply: unknown): unknown[] {
    if (!Array.isArray(reply)) throw this.#unexpectedReply(verb);
    if (reply[0] === "ok") return reply;
    if (reply[0] === "vanished") throw this.#refusal(verb, VANISHED);
    if (reply[0] === "absent") throw absentError("redis", this.name);
    if (reply[0] === "unsafe") {
      const [, memory = "", denied = ""] = reply.map(String);
      if (denied !== "") throw missingRights(denied, this.#client.login).during(verb, this.#client.origin);
      // Nothing was enqueued, so the handle can be used once Redis is set up well.
      throw this.#refusal(verb, evictionProblem(readEvictionInfo(memory), 0) ?? VANISHED);
    }
    if (reply[0] === "incomplete") {
      throw new BrokerError("redis", verb, `Cannot ${verb}: a part of a large request was lost on its way`);
    }
    throw this.#unexpectedReply(verb);
  }

  /** Returns the arguments that every script begins with, and then these. */
  #argsOf(args: readonly string[]): string[] {
    return [this.#generation, ...(this.#source ? sourceArgs(this.#source) : []), ...args];
  }

  #unexpectedReply(verb: string): BrokerError {
    const failure = new RequestFailure(
      "sent a reply that no script of Eddy sends; check that url is your Redis",
    );
    return failure.during(verb, this.#client.origin);
  }

  #refusal(verb: string, why: string): BrokerRefusedError {
    return new BrokerRefusedError("redis", verb, `Cannot use queue ${this.name}: ${why}`);
  }

  #warnOfLoss(persistence: unknown): void {
    const loss = restartWarning(String(persistence));
    if (loss !== undefined) this.#connection.warn(`Redis at ${this.#client.origin} ${loss}`);
  }

  #judge(verb: string, signs: EvictionInfo): void {
    if (this.#connection.options.onEvictions === "ignore") return;
    const primary = this.#client.primary?.();
    if (primary !== this.#countedBy) this.#evictedBefore = signs.evicted ?? 0;
    this.#countedBy = primary;
    const why = evictionProblem(signs, this.#evictedBefore);
    if (why !== undefined) {
      // Each enqueue and each claim now checks again, so the refusal lasts as long as its cause.
      this.#isChecked = false;
      this.#verifiedAt = Number.NEGATIVE_INFINITY;
      throw this.#refusal(verb, why);
    }
    const unknown = [];
    if (signs.policy === undefined) unknown.push("maxmemory-policy");
    if (signs.evicted === undefined) unknown.push("evicted_keys");
    if (unknown.length === 0) return;
    this.#connection.warn(
      `Eddy cannot read ${unknown.join(" and ")} of Redis at ${this.#client.origin}. ` +
        "Make sure that it never evicts keys: set maxmemory-policy to noeviction, or switch eviction off on Upstash",
    );
  }

  /** Refuses evictions that a claim found. First returns the claimed jobs, because they will not run here. */
  async #verify(verb: string, info: string, claim: ClaimRequest): Promise<void> {
    const signs = readEvictionInfo(info);
    this.#verifiedAt = performance.now();
    try {
      this.#judge(verb, signs);
    } catch (refusal) {
      // If this fails, the jobs come back when the lease expires.
      await this.#client.run("abandon", ABANDON, this.#keys, this.#argsOf([claim.leaseId])).catch(() => {});
      throw refusal;
    }
    this.#evictedBefore = evictionBaseline(this.#evictedBefore, signs);
  }

  /** Some users may not run INFO, but may read the configuration. */
  async #askPolicy(): Promise<string | undefined> {
    try {
      const reply = await this.#client.command("open", "CONFIG", "GET", "maxmemory-policy");
      return Array.isArray(reply) && typeof reply[1] === "string" ? reply[1] : undefined;
    } catch {
      // The caller warns that the policy is unknown.
      return undefined;
    }
  }
}

function deadWarning(jobId: string, why: string): { jobId: string; message: string; isDead: true } {
  return { jobId, message: `${why}. The job is a dead letter`, isDead: true };
}

function asideWarning(jobId: string, key: string): { jobId: string; message: string } {
  const { message, fix } = describeFull(key);
  return { jobId, message: `${message}. The job counts as running until its outcome can be stored. ${fix}` };
}

/** Returns the size of the largest record that an enqueue can make. Base64 adds a third to a body. */
function largestRecord({ maxBodyBytes, maxRequestBytes, maxReplyBytes }: ResolvedRedisOptions): number {
  return Math.max(maxRequestBytes, maxReplyBytes, 2 * maxBodyBytes);
}

/** Returns the rules as the scripts read them. They know no `Infinity`. */
export function rulesText(rules: QueueRules | undefined): string {
  if (rules === undefined) return "";
  return JSON.stringify(rules, (_, value) => (value === Infinity ? undefined : value));
}

/** Returns the result for a renewed lease. `scripts/delivery/stopping.ts` describes the cancelled jobs. */
function heldLease(leaseId: string, cancelled: unknown): RenewResult {
  if (typeof cancelled !== "string") return "held";
  const mine = cancelled.split(" ").filter((one) => one.startsWith(`${leaseId}|`));
  return mine.length === 0 ? "held" : { cancelled: mine.map((one) => one.split("|")[1] as string) };
}

function deliveriesOf(leaseId: string, records: readonly unknown[]): Delivery[] {
  const deliveries: Delivery[] = [];
  const tokens = tokensOf(records.length);
  for (let at = 0; at < records.length; at++) {
    const text = records[at];
    if (typeof text !== "string" || text === SETTLED) continue;
    const { id, attempts, suspect, enqueuedAt, headers, body, priority, key, saved, waits, holdsId, broken } =
      readRecord(text);
    const delivery: Delivery = {
      id: id === "" ? `malformed:${at + 1}:${leaseId}`.slice(0, 200) : id,
      leaseId,
      token: holdsId ? `${tokens[at]}${HOLDS_ID}` : (tokens[at] as string),
      attempt: attempts + 1,
      suspect,
      enqueuedAt,
      headers,
      body,
      priority,
      key,
      saved,
      signals: waits?.signals,
    };
    deliveries.push(broken === undefined ? delivery : { ...delivery, broken });
  }
  return deliveries;
}
