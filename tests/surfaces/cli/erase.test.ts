/** Erases a key with `erase`, through a broker and through the API. */
import { describe, expect, test } from "bun:test";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { RunningCommand, START, scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

const env = { EDDY_TOKEN: "a-token-for-this-test" };
const KEY = "Zoë's shop";

const mails = queue("mails").handle((job) => job.body, { keepDone: { for: "1h" } });
const orders = queue("orders").workflow(async (run) => {
  await run.step("charge", () => {}, { undo: () => Promise.reject(new PermanentError("No refund")) });
  throw new PermanentError("Sold out");
});

describe.each(["a broker", "the API"])("through %s", (way) => {
  /** Two customers have a sent mail each. */
  async function shop() {
    const stack = new AsyncDisposableStack();
    const folder = stack.use(await scratch());
    const broker = `sqlite:${folder.file("jobs.db")}`;
    const jobs = createJobs({ broker, queues: [mails, orders], log() {} });
    stack.defer(() => jobs.close());
    const fetch = jobs.dashboard({ token: env.EDDY_TOKEN });
    const { url } = stack.use(Bun.serve({ hostname: "127.0.0.1", port: 0, fetch }));
    await jobs.enqueue(mails, 1, { id: "of-zoe", key: KEY });
    await jobs.enqueue(mails, 2, { id: "of-bob", key: "bob" });
    await jobs.drain();
    const at = { cwd: folder.path, env };
    const target = way === "the API" ? `--url=${url}` : `--broker=${broker}`;
    return {
      jobs,
      at,
      erase: (...args) => eddy(["erase", "--key", KEY, target, ...args], at),
      [Symbol.asyncDispose]: () => stack.disposeAsync(),
    };
  }

  test("without --yes it changes nothing, and prints a command that erases only that key", async () => {
    await using app = await shop();
    const { code, out } = await app.erase();
    expect(code).toBe(0);
    expect(out).toContain("cannot be undone. Nothing has changed yet");
    const line = out.trim().split("\n").at(-1);
    expect(JSON.parse((await app.erase("--json")).out)).toMatchObject({
      key: KEY,
      command: expect.any(String),
    });
    expect(await app.jobs.find(mails, "of-zoe")).toMatchObject({ state: "done" });

    const command = START.bun.join(" ") + line.slice(line.indexOf(" erase "));
    const pasted = await new RunningCommand(["bash", "-c", command], app.at).ended();
    expect(pasted).toMatchObject({ code: 0, out: "Erased 1 item, 0 kept\n" });
    expect(await app.jobs.find(mails, "of-zoe")).toBeUndefined();
    expect(await app.jobs.find(mails, "of-bob")).toMatchObject({ state: "done" });
  });

  test("it names what it has kept, and exits with 3 until that is gone", async () => {
    await using app = await shop();
    await app.jobs.enqueue(orders, null, { id: "order", key: KEY });
    await app.jobs.drain();
    const { code, out, err } = await app.erase("--yes");
    expect(code).toBe(3);
    expect(out).toBe("Erased 1 item, 1 kept\n");
    expect(err).toMatch(/^Kept orders order: .*undo.*\nThe erase is incomplete/m);
    const again = await app.erase("--yes", "--json");
    expect(again.code).toBe(3);
    expect(JSON.parse(again.out)).toEqual({
      key: KEY,
      changed: 0,
      refused: [{ queue: "orders", id: "order", reason: expect.any(String) }],
      isIncomplete: true,
    });
    await app.jobs.delete(orders, "order");
    expect((await app.erase("--yes")).code).toBe(0);
  });
});

test("if a later request fails, it prints the result so far as incomplete", async () => {
  const fetch = async (request) =>
    (await request.json()).cursor
      ? Response.json({ error: "The broker is down", code: "broker-unreachable" }, { status: 503 })
      : Response.json({ changed: 7, refused: [], cursor: "next" });
  await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });
  const { code, out, err } = await eddy(["erase", "--key=a", "--yes", "--json", `--url=${server.url}`], {
    env,
  });
  expect(code).toBe(1);
  expect(JSON.parse(out)).toEqual({ key: "a", changed: 7, refused: [], isIncomplete: true });
  expect(err).toContain("It is safe to repeat the command");
  expect(err).toContain("The broker is down");
});
