/** Tests `eddy groups`, and how `eddy move` takes groups along. */
import { afterEach, expect, test } from "bun:test";
import { counted, finish, group, outcomeOf } from "../../../adapters/conformance/group_steps.ts";
import { DEAD, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import { MEMBER_HEADER } from "../../../src/broker.ts";
import { ackOfMember } from "../../../src/job/groups/nesting.ts";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

const brokers: SqliteBroker[] = [];
afterEach(() => Promise.all(brokers.splice(0).map((broker) => broker.close())));

async function open(file: string, name = "parts") {
  const broker = new SqliteBroker({ database: bunSqlite({ file }) });
  brokers.push(broker);
  const queue = broker.queue(name, { leaseMs: 600_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 });
  await queue.open();
  return { queue, address: `sqlite:${file}` };
}

test("groups shows and cancels them", async () => {
  await using folder = await scratch();
  const { queue, address } = await open(folder.file("jobs.sqlite"));
  const run = (...args: string[]) => eddy([...args, "--broker", address]);
  await put(queue, ...group(queue, "g", 3));
  await finish(queue);
  expect((await run("groups", "parts")).out.split("\n")).toEqual([
    "id  size  done  dead  cancelled  expired  unfinished  whenDone",
    "g      3     1     0          0        0           2  parts after-g",
    "",
  ]);
  expect(JSON.parse((await run("groups", "parts", "g", "--json")).out).groups).toMatchObject([{ done: 1 }]);
  expect((await run("job", "parts", "after-g")).out).toContain("waits for group g of parts");
  expect((await run("groups", "parts", "--cancel")).err).toContain("Missing argument: ID");
  expect((await run("groups", "parts", "g", "--cancel")).out).toBe("Cancelled group g\n");
  expect(await run("groups", "parts", "g")).toMatchObject({
    code: 1,
    err: expect.stringContaining("no group"),
  });
});

test("a group's id may be a text that a URL would drop", async () => {
  await using folder = await scratch();
  const { queue, address } = await open(folder.file("jobs.sqlite"));
  await put(queue, ...group(queue, "..", 1));
  const { out } = await eddy(["groups", "parts", "..", "--cancel", "--broker", address]);
  expect(out).toBe("Cancelled group ..\n");
});

test("move completes nested groups whose members end at both brokers", async () => {
  await using folder = await scratch();
  const from = await open(folder.file("old.sqlite"));
  const to = await open(folder.file("new.sqlite"));
  const move = () => eddy(["move", "--from", from.address, "--to", to.address]);
  await put(from.queue, ...group(from.queue, "outer", 5));
  await finish(from.queue);
  await finish(from.queue, ...group(from.queue, "inner", 1));
  await settle(from.queue, await take(from.queue, 1), DEAD);
  const held = await take(from.queue, 1);

  expect(await move()).toMatchObject({ code: 3, err: expect.stringContaining("2 groups cannot complete") });
  await to.queue.redrive!({ limit: 1 });
  for (const id of ["outer5", "inner1", "outer3"]) expect(await finish(to.queue)).toBe(id);
  await settle(from.queue, held, { kind: "ack", member: "done" });
  expect(await move()).toMatchObject({ code: 0, err: "" });

  expect(await outcomeOf(to.queue, "outer")).toBe("pending");
  expect(await finish(to.queue)).toBe("after-inner");
  expect(await outcomeOf(to.queue, "outer")).toEqual(counted({ size: 5, done: 5 }));
  expect(await outcomeOf(from.queue, "outer")).toBe("gone");
  for (const { queue } of [from, to]) expect(await queue.groups!({ after: "", limit: 9 })).toEqual([]);
});

test("move refuses to part an inner group from its outer one", async () => {
  await using folder = await scratch();
  const [old, fresh] = [folder.file("old.sqlite"), folder.file("new.sqlite")];
  const { queue: books } = await open(old, "books");
  const { queue: other } = await open(old, "other");
  const move = (...names: string[]) =>
    eddy(["move", ...names, "--from", `sqlite:${old}`, "--to", `sqlite:${fresh}`]);
  await put(other, ...group(other, "flat", 1));
  await put(books, ...group(books, "outer", 1));
  const held = await take(books);
  const inner = group({ name: "pages" }, "inner", 1).map((job) => ({
    queue: "pages",
    job,
    dedupeWindowMs: 0,
  }));
  await settle(books, held, { kind: "ack", ...ackOfMember(held[0]!.headers[MEMBER_HEADER]!, inner) });

  expect(await move("books")).toMatchObject({ code: 1, err: expect.stringContaining("without queue pages") });
  expect(await move("pages")).toMatchObject({ code: 1, err: expect.stringContaining("without queue books") });
  for (const names of [["other"], ["pages", "books"]])
    expect(await move(...names)).toMatchObject({ code: 0, err: "" });
  const { queue: pages } = await open(fresh, "pages");
  for (const id of ["inner1", "after-inner"]) expect(await finish(pages)).toBe(id);
  expect(await outcomeOf((await open(fresh, "books")).queue, "outer")).toEqual(counted({ size: 1, done: 1 }));
});
