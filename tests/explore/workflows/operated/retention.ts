/**
 * Runs that fail in a queue with `keepDead`, while other work depends on them.
 *
 * @module
 */
import { type HandledQueue, jobFor, PermanentError, queue, type Run } from "../../../../src/mod.ts";
import type { Books } from "./books.ts";
import type { Process, Setup } from "./setup.ts";
import { type Stage, waitUntil } from "./stage.ts";
import type { Retention } from "./story.ts";

interface Part {
  readonly seed: number;
  readonly retention: Retention;
  readonly role: "fails" | "succeeds" | "parent" | "whenDone" | "next";
}

const KEEP_MS = 3_000;
const forgetful = queue<Part>("forgetful").workflow(() => {});
const dependents = queue<Part>("dependents").workflow(() => {});

export function retentionQueues(process: Process, { library, shared }: Setup): HandledQueue[] {
  const perform = async (run: Run<Part>): Promise<unknown> => {
    if (process.isDead) await process.io(Infinity);
    const { seed, retention, role } = run.body;
    const books = library.get(seed)!;
    if (role === "whenDone") books.received.add(role);
    if (role === "parent") {
      const child = run.invoke("child", forgetful, { ...run.body, role: "fails" });
      return retention.isSpared ? child.catch(() => {}) : child;
    }
    if (role === "next")
      for (let mail: unknown = true; mail; books.received.add(mail))
        mail = await run.receive("mail", { timeout: 30 });
    if (role !== "fails") return;
    books.doomedId = run.id;
    if (retention.reads) books.received.add(await run.receive("mail", { timeout: 100 }));
    await run.step("charge", () => process.io(40), retention.hasUndo ? { undo() {} } : {});
    await run.step("ship", () => Promise.reject(new PermanentError("refused")));
  };
  return [
    queue<Part>(forgetful.name).workflow(perform, { ...shared, keepDead: { for: KEEP_MS } }),
    queue<Part>(dependents.name).workflow(perform, shared),
  ];
}

export async function playRetention(
  seed: number,
  retention: Retention,
  books: Books,
  stage: Stage,
): Promise<void> {
  const { jobs, sleep, isCalm } = stage;
  const { dependent, isSpared, requests } = retention;
  const part = (role: Part["role"]): Part => ({ seed, retention, role });
  if (dependent === "parent") await jobs.enqueue(dependents, part("parent"));
  else if (dependent === "none") await jobs.enqueue(forgetful, part("fails"));
  else
    await jobs.enqueueMany(forgetful, [{ body: part("succeeds") }, { body: part("fails") }], {
      whenDone: jobFor(dependents, part("whenDone")),
      ...(isSpared && (seed % 20 < 10 ? { onDead: "continue" } : { onCancelled: "continue" })),
    });
  if (!(await waitUntil(stage, books, () => books.doomedId !== undefined)))
    return books.violate("ends", "the run has not begun");
  const id = books.doomedId!;
  const find = () => jobs.find(forgetful, id);
  const hasEnded = async () => ["dead", "done", undefined].includes((await find())?.state);

  const accepted: { readonly name: string; readonly value: string }[] = [];
  for (const [index, { verb, isLate }] of requests.entries()) {
    if (isLate) await waitUntil(stage, books, hasEnded);
    const job = await find();
    // Eddy can miss a request that arrives during the deletion, as the manual says.
    if (job === undefined || books.now() - (job.diedAt ?? Infinity) > KEEP_MS / 2) break;
    const value = `${verb}${index}`;
    const start = verb === "again" ? { start: { body: part("next"), again: true } } : {};
    const answer = await (verb === "signal"
      ? jobs.signal(forgetful, id, value)
      : jobs.send(forgetful, id, "mail", value, start));
    books.note(`OPERATOR ${value} to a ${job.state} run: ${answer}`);
    if (answer !== "ended") accepted.push({ name: verb === "signal" ? value : "mail", value });
  }

  let diedAt = Infinity;
  const isOver = async (): Promise<boolean> => {
    const job = await find();
    diedAt = job?.diedAt ?? diedAt;
    return job === undefined || job.state === "done";
  };
  if (!(await waitUntil(stage, books, isOver))) return books.violate("retained", "the run stays");
  if (isCalm && books.now() > diedAt + KEEP_MS + 2_000)
    books.violate("retained", `it stayed for ${Math.round(books.now() - diedAt)} ms`);

  const job = await find();
  const isHeard = (text: string): boolean => books.reports.some((report) => report.includes(text));
  const unaccounted = (): string[] => [
    ...accepted.flatMap(({ name, value }) => (books.received.has(value) || isHeard(name) ? [] : value)),
    ...(dependent === "group" && !books.received.has("whenDone") && !isHeard("whenDone") ? ["whenDone"] : []),
    ...(dependent === "parent" && !isSpared && !job && !isHeard("a child") ? ["the child"] : []),
  ];
  await waitUntil(stage, books, () => unaccounted().length === 0);
  for (const what of unaccounted()) books.violate("dropped", `${what} has vanished without a report`);
  await sleep(300);

  books.covered.add(books.reports.length > 0 ? `dropped with ${dependent}` : "nothing dropped");
  if (isHeard("whenDone") && books.received.has("whenDone")) books.violate("needless", "whenDone has run");
  if (isCalm && isSpared && isHeard("a child")) books.violate("needless", "the parent is done");
  if (isHeard('"mail"') && accepted.every(({ name, value }) => name !== "mail" || books.received.has(value)))
    books.violate("needless", "all messages were received");
}
