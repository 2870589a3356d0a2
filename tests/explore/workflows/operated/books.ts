/**
 * The outside world of one story: a service that acts once per idempotency key. It imports nothing from Eddy.
 *
 * @module
 */

export const SENTENCES = {
  forgotten: "A: each call with an undo is either undone or named",
  once: "A: every effect belongs to a done run, or was undone once",
  reason: "A: notUndone lists the others, each with its reason",
  alert: "A: the run's record and its onFailure job list the others",
  atHand: "A: a step that succeeds late, or whose value cannot be stored, is undone with the value at hand",
  unknown: "A: a step that threw or never answered is named",
  order: "A: a parent waits for its cancelled children, and undoes its own steps after them",
  childUndo: "A: a child's failed undo fails the parent",
  child: "A: a finished child is undone or named",
  inChild: "A: work that a child names is named by its parent",
  loser: "A: every loser of run.race is undone, whenever it finished",
  obstacle: "A: a loser's undo is no obstacle to a later resume",
  deadline: "A: a run whose function returned in time is never undone by its deadline",
  sameKey: "A: a key or a child's id follows only from the enqueue and the call",
  ownKey: "A: no two calls share a key or a child's id",
  begins: "B: after cancel or pause has returned, no step begins whose start was not yet stored",
  cancel: "B: a run that accepted a cancel ends as cancelled",
  pending: "B: find shows a pending cancel or pause",
  rate: "B: a rate limit holds back no cancel or deadline",
  message: "B: a message is received, or is visibly unread, or its sender hears ended",
  ended: "B: the sender to a run that cannot be resumed hears ended",
  again: "B: send with again loses nothing",
  oneRun: "B: an id has one live run, also after a restart",
  unfinished: "A: a child is named as unfinished only if a step without an undo has begun",
  dropped: "B: if retention deletes accepted work, onError hears of that",
  needless: "B: onError hears of no work that took effect",
  retained: "B: keepDead deletes a dead letter when its time is up",
  descendant: "C: after a cancel has returned, no child begins a step that it was not about to",
  stops: "C: a cancel by key or tag ends runs and chains, or says that work is left",
  released: "C: a cancel leaves no key or tag held",
  bystander: "C: a cancel touches no other key or tag",
  damaged: "D: a broker that loses writes damages no run",
  ends: "8: every run ends as done, failed or cancelled, and leaves a record",
} as const;

export type NotUndone = readonly { readonly step: string; readonly reason: string }[] | undefined;

export interface Alert {
  readonly id: string;
  readonly reason: string;
  readonly at: number;
  readonly notUndone?: NotUndone;
}

/** What the service knows of one call. */
export interface Account {
  /** A step's idempotency key, or a child's id. */
  readonly key: string;
  hasActed?: boolean;
  hasAnswered?: boolean;
  isUndone?: boolean;
  /** The line of the diary at which its undo first began. */
  undoBegan?: number;
  touchedAt: number;
  /** True if the store has lost what it knew of the call, so that no engine could account for it. */
  isLost?: boolean;
}

/** What the newest replay of a run's function has seen. */
export interface Replay {
  /** `rejected` means that the race's winner has failed. */
  readonly races: Map<string, "open" | "won" | "lost" | "rejected">;
}

export class Books {
  readonly accounts = new Map<string, Account>();
  /** The accounts that the repeated calls had before a restart. */
  readonly closed = new Map<string, Account | undefined>();
  readonly replays = new Map<string, Replay>();
  readonly received = new Set<unknown>();
  readonly diary: string[] = [];
  readonly violations = new Set<string>();
  readonly covered = new Set<string>();
  /** The links of chains that have begun, by the names of their accounts. */
  readonly links = new Map<string, { lane: string; index: number; queue: string; id: string }>();
  /** The id of the run that retention will delete, and the reports of its unread or dropped work. */
  doomedId: string | undefined;
  readonly reports: string[] = [];
  alerts: Alert[] = [];
  /** Until then, an attempt may still act. */
  busyUntil = 0;
  firstReturnAt: number | undefined;
  /** The children whose timeouts a function has seen. */
  readonly timedOut = new Set<string>();
  isRepaired = false;
  hasNextRun = false;
  hasFailedOver = false;
  /** True once the story is judged. Its chains then end. */
  isOver = false;
  readonly now: () => number;
  readonly #seed: number;
  readonly #start: number;
  /** The broker may not know of an attempt that began by this time. */
  #lostUntil = -Infinity;
  readonly #owners = new Map<string, Account>();

  constructor(seed: number, now: () => number) {
    this.#seed = seed;
    this.now = now;
    this.#start = now();
  }

  note(line: string): number {
    return this.diary.push(`${Math.round(this.now() - this.#start)} ms: ${line}`);
  }

  violate(sentence: keyof typeof SENTENCES, detail: string): void {
    const broken = sentence === "ends" && this.hasFailedOver ? "damaged" : sentence;
    this.violations.add(`${SENTENCES[broken]} | seed ${this.#seed}: ${detail}`);
  }

  /** Returns the account of a call that presents this key. */
  open(name: string, key: string): Account {
    const known = this.accounts.get(name);
    if (known && known.key !== key) this.violate("sameKey", `${name} had ${known.key}, and then ${key}`);
    const account = known?.key === key ? known : { key, touchedAt: 0 };
    if ((this.#owners.get(key) ?? account) !== account) this.violate("ownKey", `${name} reuses ${key}`);
    account.touchedAt = this.now();
    if (account.touchedAt <= this.#lostUntil) account.isLost = true;
    this.#owners.set(key, account);
    this.accounts.set(name, account);
    this.note(`${name} begins with ${key}`);
    return account;
  }

  act(name: string, account: Account): void {
    this.note(`${name} ${account.hasActed ? "has acted before" : "acts"}`);
    account.hasActed = true;
    if (account.undoBegan === undefined && account.touchedAt > this.#lostUntil) account.isLost = false;
  }

  /** Begins new accounts for calls that are repeated on purpose. */
  close(names: readonly string[]): void {
    for (const name of names) this.closed.set(name, this.accounts.get(name));
    for (const name of names.flatMap((one) => [one, `undo ${one}`])) this.accounts.delete(name);
  }

  /**
   * The store has gone back to this time.
   *
   * @param replyMs is set if a worker lives on. Replies that confirm lost writes reach it within this time.
   */
  failOver(to: number, replyMs?: number): void {
    if (replyMs !== undefined) this.#lostUntil = this.now() + replyMs;
    this.note(`the store loses ${this.now() - to} ms`);
    this.hasFailedOver = true;
    this.alerts = this.alerts.filter(({ at }) => at <= to);
    for (const account of this.accounts.values()) account.isLost ||= account.touchedAt >= to;
  }
}
