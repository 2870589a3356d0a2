/** The headers of other programs reach the handler, whatever characters they have. */
import { expect, test } from "bun:test";
import { MsgHdrsImpl } from "nats.ws";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";

const nats = natsForFile(undefined, { version: "newest" });

/** Unlike `append`, this takes any name. */
const toNats = (list) =>
  MsgHdrsImpl.fromRecord(Object.fromEntries(list.map(([name, ...values]) => [name, values])));

/** Publishes a job that fails twice and is redriven. Returns each view of it, and the warnings. */
async function lifeOf(headers) {
  const [views, log] = [[], []];
  const look = ({ id, headers }) => views.push({ id, headers: { ...headers } });
  const work = queue(nats.name()).handle(
    (job) => {
      look(job);
      if (job.attempt === 1) job.retry({ delay: 0 });
      else throw new Error("Away");
    },
    { maxAttempts: 2 },
  );
  const jobs = createJobs({ broker: nats.server.url, queues: [work], log: (_, text) => log.push(text) });
  try {
    await jobs.drain();
    await nats.operator.nc.request(`eddy.jobs.${work.name}`, "1", { headers, timeout: 30_000 });
    (await jobs.peek(work, { state: "ready" })).jobs.forEach(look);
    await jobs.drain();
    (await jobs.peek(work, { state: "failed" })).jobs.forEach(look);
    await jobs.redrive(work);
    await jobs.drain();
    look(await jobs.find(work, views[0].id));
  } finally {
    await jobs.close();
  }
  return {
    views,
    omitted: [...JSON.stringify(log).matchAll(/lack the header ([\w-]+)/g)].map(([, name]) => name),
  };
}

test("values, names and the id are encoded once", async () => {
  const { views, omitted } = await lifeOf(
    toNats([
      ["Nats-Msg-Id", "Bestellung Nr. 7 für Zoë"],
      ["City", "Zürich 100% 🙂"],
      ["encoded", "Z%C3%BCrich 100%"],
      ["X.Größe", "L"],
      ["Öl", "ja"],
    ]),
  );
  const headers = {
    city: "Z%C3%BCrich 100%25 %F0%9F%99%82",
    encoded: "Z%C3%BCrich 100%",
    x_2egr_c3_b6_c3_9fe: "L",
    x_c3_b6l: "ja",
  };
  expect(views).toEqual(Array(7).fill({ id: "Bestellung Nr. 7 für Zoë", headers }));
  expect(omitted).toEqual([]);
});

test("a warning names each header that a job cannot have", async () => {
  const headers = toNats([
    ["Nats-Msg-Id", "x".repeat(201)],
    ["long", "x".repeat(4_001)],
    ["wide", "東".repeat(445)],
    ["twice", "first", "second"],
  ]);
  const { views, omitted } = await lifeOf(headers);
  expect(views).toEqual(Array(7).fill({ id: expect.stringMatching(/^seq:/), headers: { twice: "first" } }));
  expect(omitted).toEqual(["long", "wide", "twice", "Nats-Msg-Id"]);
});

test("encoding does not make the headers too large for a retry", async () => {
  const names = Array.from({ length: 40 }, (_, n) => `note-${n}`);
  const { views, omitted } = await lifeOf(toNats(names.map((name) => [name, "東".repeat(400)])));
  expect(views.map(({ headers }) => Object.keys(headers))).toEqual(Array(7).fill(names.slice(0, 8)));
  expect(omitted).toEqual(names.slice(8));
});
