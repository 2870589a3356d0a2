/** A step that changes a variable of its workflow, which a replay would lose. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the strings are source texts
import { describe, expect, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { changedVariable } from "../../../src/workflow/changed_variables.ts";

const minifier = new Bun.Transpiler({ minifyWhitespace: true });
const FORMS = {
  "as written": (source: string) => source,
  minified: (source: string) =>
    minifier.transformSync(`export default ${source}`).slice(14).replace(/;\s*$/, "").trim(),
};

describe.each(Object.entries(FORMS))("source %s", (_, form) => {
  const check = (before: string, step: string) => {
    const workflow = form(`async (run) => {\n${before};\nawait run.step("work", ${step});\n}`);
    expect(workflow).toContain(form(step));
    return changedVariable(workflow, form(step));
  };

  test.each([
    ["let total = 0", "async () => { total = await sum() }", "total"],
    ["let a = 1, total", "() => { total += 1 }", "total"],
    ["let tries = 0", "() => tries++", "tries"],
    ["let tries = 0", "() => ++tries", "tries"],
    ["let db", "() => (db ??= run.context.db).load()", "db"],
    [
      "let { cursor } = run.body",
      "async () => { const page = await load(cursor); cursor = page.next }",
      "cursor",
    ],
    ["let id", "async () => { ({ id } = await create()) }", "id"],
    ["let row", "async () => { [row] = await select() }", "row"],
    ["const images = []", "async () => { images.push(await load()) }", "images"],
    ["const seen = new Set()", "() => { for (const id of ids()) seen.add(id) }", "seen"],
    ["const prices = {}", "() => { prices[items[0]] = 5 }", "prices"],
    ["const state = { paid: false, items: [] }", "() => { state.items.push(1) }", "state"],
    ['const order = await run.step("load", load)', '() => { order.status = "paid" }', "order"],
    ["const { items } = run.body", "() => send(items.shift())", "items"],
    ["", "() => { run.body.items.push(1) }", "run"],
    ["", "() => { run.body.paid = true }", "run"],
    ["const state = { order: {} }", "() => { state.order.paid = true }", "state"],
    ["let id", "async () => { const { id: made } = await create(); id = made }", "id"],
    ['const [user] = await Promise.all([run.step("load", load)])', "() => { user.paid = true }", "user"],
    ["const ids = [2, 1]", "() => { ids.sort() }", "ids"],
    ["const left = { a: 1 }", "() => { delete left.a }", "left"],
    ["const state = {}", "async () => { Object.assign(state, await load()) }", "state"],
    ["const out = []; let i = 0", "() => { out[i++] = 1 }", "out"],
    ["let total = 0", "() => { if (total) { total = 1 } }", "total"],
    ["let total = 0", "() => { log(`it's ${`a ${1}`}`, /'/); total = 1 }", "total"],
  ])("%s; %s", (before, step, variable) => {
    expect(check(before, step)).toBe(variable);
  });

  test.each([
    ["let total = 0", "() => total === 1 || total <= 2 || total >= 3 || total != 4"],
    ["let total = 0", "() => { let a = 1, total = 2; total += a; return total }"],
    ["let total = 0", "() => rows.map((row, total = f()) => total++)"],
    ["let total = 0", "() => rows.map(total => total++)"],
    ["let total = 0", "() => { const { total = 1 } = load(); return total }"],
    ["let total = 0", "() => { for (let total = 0; total < 2; total++) send() }"],
    ["let total = 0", "() => { try { send() } catch (total) { total = 1 } }"],
    ["let total = 0", "() => { const row = {}; row.total = total; return row }"],
    ["let total = 0", "() => { let sum; ({ total: sum } = load()); return sum }"],
    ["let total = 0", '() => query("update orders set total = 1")'],
    ["let total = 0", "() => {\n// total = 2\n/* total = 3 */ return /total=4/.test(a) }"],
    [
      "let total = 0",
      "() => sql`update orders set ${a ? sql`total = ${total}` : sql`total = 0`}, total = 1`",
    ],
    ["const { db, redis } = run.context", '() => { db.timeout = 5; redis.set("a", 1); db.delete(1) }'],
    ["const deps = { redis, ids: [] }", '() => deps.redis.set("a", deps.ids)'],
    ["const deps = { db }", "() => { deps.db.timeout = 5 }"],
    ['const start = await run.step("now", now)', "() => start.add({ days: 1 })"],
    ["", "() => { request.body.paid = true }"],
    ["const clients = [one, two]", '() => clients[0].set("a", 1)'],
    ["const mailer = new Mailer()", "() => mailer.push(1)"],
    ["const items = []", "() => [...items].push(1)"],
    ["const state = {}", "() => Object.assign({}, state)"],
    ["const { db } = run.context", "() => Object.assign(db, { timeout: 5 })"],
    ["const { limit = calls } = run.body", "() => { calls += 1 }"],
    ["let total = 0", "() => new (class { total = 1 })()"],
    ["let total = 0", "() => { if (a) /total=4/.test(a) }"],
    ["", "() => { calls += 1; sent.push(1); client ??= connect() }"],
    ['await run.step("other", () => { let calls = 0; return calls })', "() => { calls += 1 }"],
    ["for (let calls = 0; calls < 1; calls++) send(calls)", "() => { calls += 1 }"],
  ])("no finding in %s; %s", (before, step) => {
    expect(check(before, step)).toBeUndefined();
  });
});

test.each([
  ["for (const c of clients) await run.step('a', STEP)"],
  ["await Promise.all(clients.map((c) => run.step('a', STEP)))"],
  ["await Promise.all(clients.map(c => run.step('a', STEP)))"],
])("a variable that %s hides is not reported", (loop) => {
  const step = "() => c.set(1)";
  expect(
    changedVariable(`async (run) => { const c = []; ${loop.replace("STEP", step)} }`, step),
  ).toBeUndefined();
});

test("a workflow with a huge literal is not read", () => {
  const step = `() => { total = "${"x".repeat(10_000_000)}" }`;
  expect(changedVariable(`(run) => { let total; run.step("a", ${step}) }`, step)).toBeUndefined();
});

describe("a step that changes a variable", () => {
  const charged: number[] = [];
  const lossy = async (run) => {
    let cents = 0;
    await run.step("price", () => {
      cents = 4200;
    });
    if (run.body === "waits") await run.waitFor("approved");
    await run.step("charge", () => void charged.push(cents));
  };

  /** Returns a function that deploys a workflow, acts on the run `o`, drains, and returns the run. */
  function deploys() {
    const broker = new MemoryBroker({ now: Date.now, wallNow: Date.now });
    charged.length = 0;
    return async (fn, act) => {
      const orders = queue("orders").workflow(fn);
      const jobs = createJobs({ broker: () => broker.connect(), queues: [orders], log() {} });
      await act(jobs, orders);
      await jobs.drain();
      const { run } = await jobs.find(orders, "o");
      await jobs.close();
      return run;
    };
  }

  test("does no harm in a run without a replay", async () => {
    const run = await deploys()(lossy, (jobs, orders) => jobs.enqueue(orders, "at once", { id: "o" }));
    expect(run.status).toBe("done");
    expect(charged).toEqual([4200]);
  });

  test("blocks a replay, and the advice repairs the run", async () => {
    const deploy = deploys();
    await deploy(lossy, (jobs, orders) => jobs.enqueue(orders, "waits", { id: "o" }));
    const run = await deploy(lossy, (jobs, orders) => jobs.signal(orders, "o", "approved"));
    expect(run.status).toBe("blocked");
    expect(run.reason).toContain('Step "price" changes the variable cents');
    expect(charged).toEqual([]);

    const fixed = async (run) => {
      const cents = await run.step("get the price", () => 4200);
      await run.step("charge", () => void charged.push(cents));
    };
    expect((await deploy(fixed, (jobs, orders) => jobs.resume(orders, "o"))).status).toBe("blocked");
    const restart = (jobs, orders) => jobs.restart(orders, "o", { from: "price" });
    expect((await deploy(fixed, restart)).status).toBe("done");
    expect(charged).toEqual([4200]);
  });
});
