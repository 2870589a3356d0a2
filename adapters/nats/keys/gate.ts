/**
 * Checks the messages of one round of a claim against their keys' limits, just before they are delivered.
 *
 * `turns.ts` makes a job ready only when it expects the job to pass. But a limit can change, and a job can
 * return after a crash. So a rate holds because each start is counted here, by compare-and-set.
 *
 * @module
 */
import type { KeyRules, Rate } from "../../../src/broker.ts";
import { allEnded, ignoreRejection } from "../../kit/core.ts";
import { isUrgent } from "../../kit/messages.ts";
import { nextOfKeyAt } from "../../kit/rate.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { needsGate } from "../limits/ledger.ts";
import { identifyDelivered } from "../messages/identity.ts";
import { type PulledJob, placeInLevel } from "../messages/pulled_job.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { StateEntry } from "../state/store.ts";
import { type JobRecord, jobRecordKey } from "../tracking/record.ts";
import { readKeyRules } from "./key_limits.ts";
import { type LastStart, lastStartKey, nextStartAt, pacedUntil } from "./last_start.ts";
import { FEW_TURNS, type KeyTurn, maxRunning, type Stage, stageOf, turnsKey } from "./stored_turn.ts";

/** Further early jobs of a key return to its line. Otherwise a whole stock would wake for each start. */
const MAX_PACED = 2;
/** Starts are counted again if that took this much longer than two round trips, in milliseconds. */
const STALL_MS = 50;
const MAX_COUNTS = 3;

interface KeyState {
  readonly rules: KeyRules;
  /** Empty if they were not needed. */
  readonly turns: readonly KeyTurn[];
  readonly last: StateEntry<LastStart> | undefined;
}

interface Start {
  readonly key: string;
  readonly rate: Rate;
  last: StateEntry<LastStart> | undefined;
}

export class KeyGate {
  readonly #queue: NatsQueueState;
  readonly #api: JetStreamApi;
  readonly #keys = new Map<string, Promise<KeyState>>();
  readonly #starts = new Map<PulledJob, Start>();

  /** Begins to read, so that this shares its round trips with the takeover of the messages' records. */
  constructor(queue: NatsQueueState, api: JetStreamApi, messages: readonly PulledJob[]) {
    this.#queue = queue;
    this.#api = api;
    for (const { envelope } of messages)
      if (envelope.key !== undefined) ignoreRejection(this.#stateOf(envelope.key));
  }

  /** Call after the takeover. Returns the messages that must wait, with `waitsFor` set for their release. */
  async check(messages: readonly PulledJob[]): Promise<PulledJob[]> {
    const byKey = [...Map.groupBy(messages, ({ key }) => key)];
    await allEnded<unknown>(byKey.map(([key, own]) => key !== undefined && this.#checkKey(key, own)));
    return messages.filter(({ waitsFor }) => waitsFor !== undefined);
  }

  /** Counts the starts of the others, and must come last. Returns those that lost to another worker. */
  async count(): Promise<PulledJob[]> {
    const queue = this.#queue;
    const messages = [...this.#starts.keys()];
    for (let counts = 0; counts < MAX_COUNTS && this.#starts.size > 0; counts += 1) {
      const freshUntil = queue.now() + 2 * this.#api.session.roundTripMs + STALL_MS;
      await allEnded([...this.#starts].map(([message, start]) => this.#count(message, start)));
      if (queue.now() <= freshUntil) break;
    }
    return messages.filter((message) => !this.#starts.has(message));
  }

  #stateOf(key: string): Promise<KeyState> {
    const reading = this.#keys.get(key) ?? this.#read(key);
    this.#keys.set(key, reading);
    return reading;
  }

  async #read(key: string): Promise<KeyState> {
    const [queue, api] = [this.#queue, this.#api];
    const { store, throttle } = queue;
    const ledger = throttle.ledger.isStale ? await throttle.ledger.read(api) : throttle.ledger.value;
    const rules = await readKeyRules(queue, api, key, ledger);
    const limit = maxRunning(rules);
    const needsTurns = needsGate(ledger) ? limit < Infinity : limit > 1 && limit <= FEW_TURNS;
    const [turns, last] = await Promise.all([
      needsTurns ? store.read<KeyTurn[]>(api, turnsKey(key)) : undefined,
      rules.rate && store.read<LastStart>(api, lastStartKey(key)),
      rules.rate && queue.serverNow(api),
    ]);
    return { rules, turns: turns?.value ?? [], last };
  }

  async #checkKey(key: string, messages: readonly PulledJob[]): Promise<void> {
    const { throttle } = this.#queue;
    const { rules, turns, last } = await this.#stateOf(key);
    const { rate, ordered } = rules;
    const limit = maxRunning(rules);
    const mayBeOver = turns.length > limit && !ordered && needsGate(throttle.ledger.value);
    let room = mayBeOver ? limit - (await this.#countOthers(key, messages, "running")) : Infinity;
    let startAt = rate ? nextStartAt(last?.value, rate) : 0;
    let paced: number | undefined;
    for (const message of messages) {
      // Under a rate, a verdict gives away no turn while this job is at the gate. So its claim has to.
      message.isKeyFull = limit === 1 || (!rate && limit <= FEW_TURNS && turns.length >= limit);
      const { earliest, latest } = throttle.now();
      if (room <= 0) message.waitsFor = "turn";
      else if (rate === undefined || isUrgent(message.signals)) room -= 1;
      else if (startAt <= earliest || needsNoWait(message, last?.value)) {
        room -= 1;
        startAt = nextOfKeyAt(rate, startAt, latest);
        this.#starts.set(message, { key, rate, last });
      } else {
        paced = (paced ?? (await this.#countOthers(key, messages, "delayed"))) + 1;
        const dueAt = pacedUntil(this.#api, startAt, earliest) || earliest;
        message.waitsFor = ordered || paced <= MAX_PACED ? dueAt : "turn";
      }
    }
  }

  /** Returns how many jobs of a key are at a stage, without those of these messages. */
  async #countOthers(key: string, messages: readonly PulledJob[], stage: Stage): Promise<number> {
    const { store } = this.#queue;
    const own = new Set(messages.map((message) => jobRecordKey(identifyDelivered(message))));
    const turns = (await store.read<KeyTurn[]>(this.#api, turnsKey(key)))?.value ?? [];
    const reading = turns
      .filter(({ job }) => !own.has(job))
      .map(async (turn) => stageOf(turn, (await store.read<JobRecord>(this.#api, turn.job))?.value));
    return (await allEnded(reading)).filter((one) => one === stage).length;
  }

  async #count(message: PulledJob, start: Start): Promise<void> {
    const { store, throttle } = this.#queue;
    const { key, rate } = start;
    const [by, { turn = 0 }] = [attemptName(message), message.envelope];
    const isOwn = (last: LastStart | undefined): last is LastStart => last?.by === by && last.turn === turn;
    const counted = (last: LastStart | undefined): LastStart | undefined => {
      const { earliest, latest: at } = throttle.now();
      const startAt = nextStartAt(last, rate);
      if (isOwn(last)) return { at, rate, by, turn, nextAt: Math.max(startAt, nextOfKeyAt(rate, 0, at)) };
      if (startAt > earliest && !needsNoWait(message, last)) return undefined;
      return { at, rate, by, turn, nextAt: nextOfKeyAt(rate, startAt, at) };
    };
    start.last = await store.update(this.#api, lastStartKey(key), counted, start.last ?? null);
    if (!isOwn(start.last?.value)) this.#starts.delete(message);
    else message.nextOfKeyAt = pacedUntil(this.#api, start.last.value.nextAt, throttle.now().earliest);
  }
}

/** True for a job that `runNow` has woken, or that was released after it got its key's last start. */
function needsNoWait(message: PulledJob, last: LastStart | undefined): boolean {
  return message.isForced || (message.consumer.kind === "returned" && last?.by === attemptName(message));
}

/** A release keeps this name, but a retry or a lost lease changes it. */
function attemptName(message: PulledJob): string {
  return `${placeInLevel(message)} ${message.envelope.attemptsBefore + message.received}`;
}
