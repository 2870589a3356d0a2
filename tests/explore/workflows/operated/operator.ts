/**
 * Plays one story through the public API, and judges by rule B what became of each accepted request.
 *
 * @module
 */
import { queue } from "../../../../src/mod.ts";
import type { Body } from "./app.ts";
import type { Books } from "./books.ts";
import { playChain } from "./chains.ts";
import { type Family, hasFailedUndo, judgeRepeated, judgeUndos, membersOf, type Shown } from "./judge.ts";
import type { Played } from "./report.ts";
import { playRetention } from "./retention.ts";
import type { Stage } from "./stage.ts";
import { type Action, callsIn, DEADLINE_MS, type Part, type Story, withDescendants } from "./story.ts";

interface Descendant {
  readonly id: string;
  readonly parts: readonly Part[];
  readonly children: readonly Descendant[];
}

const hasEnded = ({ status }: Shown): boolean => ["done", "failed", "cancelled"].includes(status);
const workflow = (name: string) => queue<Body>(name).workflow(() => {});
const children = workflow("children");

export async function play(story: Story, books: Books, stage: Stage): Promise<Played> {
  const { seed, chain, retention } = story;
  const playing = chain
    ? playChain(seed, chain, books, stage)
    : retention
      ? playRetention(seed, retention, books, stage)
      : new Operator(story, books, stage).play();
  await playing.catch((error) => books.violate("ends", `the operator got ${error}`));
  books.isOver = true;
  return { story, diary: books.diary, violations: [...books.violations], covered: [...books.covered] };
}

class Operator {
  readonly #story: Story;
  readonly #books: Books;
  readonly #stage: Stage;
  readonly #queue: typeof children;
  readonly #id: string;
  #sent = 0;
  #messages: { value: string; again: boolean }[] = [];
  /** The steps of the run, and those of its descendants, that must not begin any more. */
  #cancel: { unbegun: string[]; below: string[] } | undefined;

  constructor(story: Story, books: Books, stage: Stage) {
    this.#story = story;
    this.#books = books;
    this.#stage = stage;
    this.#queue = workflow(story.queue);
    this.#id = `r${story.seed}`;
  }

  async play(): Promise<void> {
    const books = this.#books;
    const deadline = books.now() + DEADLINE_MS;
    await this.#enqueue(this.#story.body);
    await this.#stage.afterEnqueue?.();
    const family = await this.#round(this.#story.actions);
    if (family === undefined) return;
    const isInTime = this.#stage.isCalm && (books.firstReturnAt ?? Infinity) < deadline;
    if (isInTime && books.alerts.some(({ id, reason }) => id === this.#id && reason === "deadline"))
      books.violate("deadline", `it is ${family.run.status}`);
    if (!books.hasNextRun) await this.#sequel(family);
  }

  #enqueue(parts: readonly Part[]): Promise<unknown> {
    const { seed, queue: name, cancelsBy } = this.#story;
    const key = /keyed|starved/.test(name) || cancelsBy === "key" ? { key: this.#id } : {};
    const tags = cancelsBy === "tag" ? { tags: [this.#id] } : {};
    return this.#stage.jobs.enqueue(this.#queue, { seed, parts }, { id: this.#id, ...key, ...tags });
  }

  async #find(id = this.#id): Promise<Shown | undefined> {
    const job = await this.#stage.jobs.find(id === this.#id ? this.#queue : children, id);
    return job && (job.run ?? { status: job.state });
  }

  async #ask(verb: string, request: Promise<unknown>): Promise<unknown> {
    const answer = await request.catch((error: Error) => {
      if (error.name !== "RunRefusedError") throw error;
      this.#books.note(error.message);
      return "refused";
    });
    this.#books.note(`OPERATOR ${verb}: ${answer}`);
    if (answer !== "refused") this.#books.covered.add(verb.replace(/ .*/, ""));
    return answer;
  }

  /** Returns the steps that have not begun, and whose start is not in this record. */
  #unbegun(run: Shown | undefined, parts = this.#story.body): string[] {
    return callsIn(parts)
      .filter(({ kind, name }) => kind === "step" && !this.#books.accounts.has(name))
      .map(({ name }) => name)
      .filter((name) => !run?.calls?.find((call) => call.name === name)?.history?.length);
  }

  #begun(names: readonly string[]): string[] {
    return names.filter((name) => this.#books.accounts.has(name));
  }

  #judgeHalt(verb: string, unbegun: readonly string[], sentence: "begins" | "descendant" = "begins"): void {
    for (const name of this.#begun(unbegun)) this.#books.violate(sentence, `${name} began after a ${verb}`);
  }

  /** Returns the descendants that the run and its children wait for. */
  async #awaitedChildren(id = this.#id, parts = this.#story.body): Promise<Descendant[]> {
    const found = [];
    const calls = callsIn(parts).filter(({ body }) => body);
    for (const { name, state, child } of calls.length > 0 ? ((await this.#find(id))?.calls ?? []) : []) {
      const body = calls.find((call) => call.name === name)?.body;
      if (body && child && state === "open")
        found.push({ id: child.id, parts: body, children: await this.#awaitedChildren(child.id, body) });
    }
    return found;
  }

  async #unbegunBelow(descendants: readonly Descendant[]): Promise<string[]> {
    const names = [];
    for (const { id, parts, children } of descendants) {
      const run = await this.#find(id);
      names.push(...this.#unbegun(run, parts));
      // A run that is done waits for no child, although the call is still open in its record.
      if (run?.status !== "done") names.push(...(await this.#unbegunBelow(children)));
    }
    return names;
  }

  /** Returns true if the run has accepted the cancel. */
  async #sendCancel(): Promise<boolean> {
    const { jobs, distantJobs } = this.#stage;
    const { cancelsBy } = this.#story;
    if (cancelsBy === undefined) {
      const was = await this.#ask("cancel", jobs.cancel(this.#queue, this.#id));
      return was === "ready" || was === "delayed" || was === "held";
    }
    const result = await distantJobs.bulk("cancel", { queue: this.#queue, [cancelsBy]: this.#id });
    this.#books.note(`OPERATOR cancel by ${cancelsBy}: ${JSON.stringify(result)}`);
    if (result.changed > 0) this.#books.covered.add(`cancel by ${cancelsBy}`);
    const run = await this.#find();
    const isCancelled = run?.pending === "cancel" || run?.events?.some(({ type }) => type === "cancelled");
    if (run && !hasEnded(run) && !isCancelled && !result.isIncomplete)
      this.#books.violate("stops", `the run is still ${run.status}`);
    return result.changed > 0;
  }

  async #accepted(verb: string, event: string): Promise<string[]> {
    const run = await this.#find();
    const isStored =
      !run || hasEnded(run) || run.status === event || run.events?.some(({ type }) => type === event);
    if (!isStored && !this.#cancel && run.pending !== verb)
      this.#books.violate("pending", `${verb} of a ${run.status} run`);
    return this.#unbegun(run);
  }

  async #act(verb: Action["verb"]): Promise<unknown> {
    const { jobs, sleep } = this.#stage;
    const { seed, signals } = this.#story;
    const to = [this.#queue, this.#id] as const;
    if (verb === "resume") return this.#ask(verb, jobs.resume(...to));
    if (verb === "signal")
      return this.#ask(verb, jobs.signal(...to, signals[this.#sent++] ?? `s${this.#sent}`, 1));
    if (verb === "pause") {
      if ((await this.#ask(verb, jobs.pause(...to))) === "refused") return;
      const unbegun = await this.#accepted(verb, "paused");
      await sleep(300);
      this.#judgeHalt(verb, unbegun);
      return this.#act("resume");
    }
    if (verb === "cancel") {
      // A child that is enqueued during the cancel was about to begin.
      const descendants = await this.#awaitedChildren();
      if (!(await this.#sendCancel()) || this.#cancel) return;
      const unbegun = await this.#accepted(verb, "cancelled");
      const below = await this.#unbegunBelow(descendants);
      if (below.length > 0) this.#books.covered.add("unbegun descendant");
      this.#cancel = { unbegun, below };
      return;
    }
    const value = `mail ${this.#sent++}`;
    const again = verb === "again";
    const start = { body: { seed, parts: [{ kind: "collect" }] }, again: true } as const;
    const answer = await this.#ask(
      `${verb} ${value}`,
      jobs.send(...to, "mail", value, again ? { start } : {}),
    );
    if (again || answer !== "ended") this.#messages.push({ value, again });
    return answer;
  }

  async #family(id: string, parts: readonly Part[]): Promise<Family | undefined> {
    const run = await this.#find(id);
    if (run === undefined) return undefined;
    const found = new Map<string, Family>();
    for (const { name, body } of hasEnded(run) ? callsIn(parts) : []) {
      const childId =
        run.calls?.find((call) => call.name === name)?.child?.id ?? this.#books.accounts.get(name)?.key;
      const child = body && childId && (await this.#family(childId, body));
      if (!child) continue;
      found.set(name, child);
      if (run.status === "cancelled" && !hasEnded(child.run))
        this.#books.violate("order", `${name} is ${child.run.status} after its parent has ended`);
    }
    return { id, parts, run, children: found };
  }

  /** Returns what has yet to happen. */
  #awaited(family: Family | undefined): Parameters<Books["violate"]> | undefined {
    const { alerts, replays, received, hasNextRun, firstReturnAt } = this.#books;
    if (family === undefined) return ["ends", "it has no record"];
    for (const { id, run } of membersOf(family)) {
      if (!hasEnded(run))
        return [this.#story.queue.startsWith("starved") ? "rate" : "ends", `${id} stays ${run.status}`];
      const isAlerted = alerts.some(
        (one) => one.id === id && JSON.stringify(one.notUndone) === JSON.stringify(run.notUndone),
      );
      if (run.status !== "done" && replays.has(id) && !isAlerted) return ["alert", `no alert fits ${id}`];
    }
    if (hasNextRun && firstReturnAt === undefined && !alerts.some(({ id }) => id === this.#id))
      return ["alert", "the replaced run has no alert"];
    const { status, reason } = family.run;
    if (status === "failed" && reason === undefined) return undefined;
    const lost = this.#messages.find(
      (one) => one.again && !received.has(one.value) && !this.#isTaken(family.run, one.value),
    );
    return lost && ["again", `${lost.value} was never received`];
  }

  /** A call can take a message, although the function never gets to await it. */
  #isTaken({ calls }: Shown, value: string): boolean {
    return calls?.some((call) => call.value === value) ?? false;
  }

  /** Waits until the run and all its children have ended. */
  async #settle(): Promise<Family | undefined> {
    const books = this.#books;
    for (let quietMs = 0; ;) {
      const lines = books.diary.length;
      const ms = Math.min(300 + quietMs / 2, this.#stage.patienceMs / 20);
      await this.#stage.sleep(ms);
      const family = await this.#family(this.#id, this.#story.body);
      const awaited = this.#awaited(family);
      quietMs = books.diary.length > lines || books.now() <= books.busyUntil ? 0 : quietMs + ms;
      if (quietMs <= (awaited ? this.#stage.patienceMs : 0)) continue;
      for (const { id, run } of family ? membersOf(family) : []) {
        const calls = run.calls?.map(({ name, state }) => `${name}: ${state}`);
        books.note(
          `RECORD ${id} ${JSON.stringify({ ...run, calls, events: run.events?.map(({ type }) => type) })}`,
        );
      }
      if (awaited) books.violate(...awaited);
      return awaited ? undefined : family;
    }
  }

  /** Only its alert tells of a run whose record was replaced. */
  #firstRun(family: Family): Family {
    const { hasNextRun, alerts } = this.#books;
    if (!hasNextRun) return family;
    // Alerts come in any order, and at any time.
    const own = alerts.filter(({ id }) => id === this.#id);
    const [alert] = own;
    const isResumed = this.#story.actions.some(({ verb }) => verb === "resume" || verb === "pause");
    if (alert === undefined || own.length > 1 || isResumed)
      return { ...family, parts: [], run: { status: "replaced" } };
    return { ...family, run: { status: "failed", notUndone: alert.notUndone } };
  }

  async #round(actions: readonly Action[]): Promise<Family | undefined> {
    const books = this.#books;
    const { sleep, isCalm = false } = this.#stage;
    for (const { verb, afterMs } of actions) await sleep(afterMs).then(() => this.#act(verb));
    const family = await this.#settle();
    if (family === undefined) return undefined;
    const { run } = family;
    books.covered.add(run.status);
    judgeRepeated(this.#firstRun(family), books, isCalm);
    for (const member of membersOf(this.#firstRun(family)))
      if (member.run.status !== "replaced") judgeUndos(member, books, isCalm);
    if (this.#cancel) {
      this.#judgeHalt("cancel", this.#cancel.unbegun);
      this.#judgeHalt("cancel", this.#cancel.below, "descendant");
      const isRight = run.status === "cancelled" || (run.status === "failed" && hasFailedUndo(family));
      if (!isRight && !books.hasNextRun) books.violate("cancel", `it is ${run.status}`);
    }
    for (const { value } of this.#messages.splice(0)) {
      const isShown = this.#isTaken(run, value) || run.inbox?.some((unread) => unread.value === value);
      if (!isShown && !(books.hasNextRun && books.received.has(value)))
        books.violate("message", `${value} has vanished from a ${run.status} run`);
    }
    return family;
  }

  async #sequel({ run, parts }: Family): Promise<unknown> {
    const books = this.#books;
    const { sequel, seed, actions } = this.#story;
    if (run.status !== "failed" || run.reason !== undefined)
      for (const verb of ["signal", "send"] as const)
        if ((await this.#act(verb)) !== "ended") books.violate("ended", `${verb} to a ${run.status} run`);
    this.#messages = [];
    for (const [name, race] of books.replays.get(this.#id)?.races ?? []) {
      const others = run.calls?.some((call) => call.name.startsWith("undo ") && call.name !== `undo ${name}`);
      if (
        race === "lost" &&
        !others &&
        books.accounts.get(name)?.isUndone &&
        run.reason?.includes(`"${name}"`)
      )
        books.violate("obstacle", `${run.reason}`);
    }
    books.isRepaired = true;
    if (sequel === "none") return;
    if (sequel === "again") return this.#act("again").then(() => this.#settle());
    if (sequel === "resume") return (await this.#act("resume")) === "refused" || this.#round([]);

    const made = run.calls?.map(({ name }) => name) ?? [];
    const charges = made.filter((name) => name.startsWith("charge"));
    const from = sequel === "restart" ? undefined : charges[seed % charges.length];
    const kept = from ? made.slice(0, made.indexOf(from)) : [];
    // A restart does not undo first, so the repeated calls begin new accounts.
    books.close(
      withDescendants(callsIn(parts).filter(({ name }) => !kept.includes(name))).map(({ name }) => name),
    );
    this.#cancel = undefined;
    const restart = this.#stage.jobs.restart(this.#queue, this.#id, { from });
    if ((await this.#ask(`restart from ${from ?? "the start"}`, restart)) === "refused") return;
    await this.#enqueue([{ kind: "intrude" }]);
    return this.#round(actions.slice(1));
  }
}
