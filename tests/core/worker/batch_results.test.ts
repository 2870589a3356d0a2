// needs: redis, nats
/** Each job of a batch can have its own result. */
import { expect, setDefaultTimeout, test } from "bun:test";
import {
  createJobs,
  JobFailedError,
  PermanentError,
  queue,
  ResultLostError,
} from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { scratch } from "../../surfaces/cli/process.ts";

setDefaultTimeout(240_000);

const BROKERS = {
  SQLite: async (stack) => `sqlite:${stack.use(await scratch()).file("jobs.sqlite")}`,
  Redis: async (stack) => {
    const redis = stack.adopt(await startRedisOverHttp(), (one) => one.stop());
    return () => redis.connect();
  },
  NATS: async (stack) => stack.adopt(await startNats(), (one) => one.stop()).url,
};
const TENANTS = Array.from({ length: 16 }, (_, n) => n);
const vectorOf = (tenant) => Array.from({ length: 1_536 }, (_, n) => tenant + Math.cos(n));

test.each(Object.keys(BROKERS))("sixteen tenants get only their own vectors on %s", async (name) => {
  await using stack = new AsyncDisposableStack();
  const sizes = [];
  let failing: number | undefined;
  const embeddings = queue("embeddings").handleBatch(
    (batch) => {
      sizes.push(batch.length);
      for (const job of batch) if (job.body !== failing) job.ack(vectorOf(job.body));
      if (failing !== undefined) throw new PermanentError("One text is refused");
    },
    { wait: "2m", lease: "10m", keepDone: {} },
  );
  const documents = queue("documents").workflow((run) => run.invoke("embed", embeddings, run.body));
  const books = queue("books").workflow(async (run) => {
    const vectors = await Promise.all(run.body.map((n) => run.invoke(`page ${n}`, embeddings, n)));
    return vectors.map((vector) => vector.at(-1));
  });
  const queues = [embeddings, documents, books];
  const jobs = createJobs({ queues, broker: await BROKERS[name](stack), log() {} });
  stack.defer(() => jobs.close());
  await jobs.start();

  for (failing of [undefined, 5])
    for (const target of [embeddings, documents]) {
      const added = await Promise.all(TENANTS.map((n) => jobs.enqueue(target, n, { key: `tenant-${n}` })));
      for (const [n, { id }] of added.entries()) {
        const result = await jobs.result(target, id, { timeout: "2m" }).catch((error) => error);
        expect([result, (await jobs.find(target, id)).result]).toEqual(
          n === failing ? [expect.any(JobFailedError), undefined] : [vectorOf(n), vectorOf(n)],
        );
      }
    }
  expect(sizes).toEqual([16, 16, 16, 16]);

  // These vectors exceed one run's room for results, so it reads the kept ones.
  failing = undefined;
  const pages = Array.from({ length: 32 }, (_, n) => n);
  const { id } = await jobs.enqueue(books, pages);
  expect(await jobs.result(books, id, { timeout: "2m" })).toEqual(pages.map((n) => vectorOf(n).at(-1)));
});

const REUSED = {};
const each = (act) => (batch) => batch.map(act);

test.each([
  ["falsy results", each((job, n) => job.ack([0, null][n])), [0, null], []],
  ["an undefined result", each((job, n) => job.ack([undefined, 1][n]) ?? n), [null, 1], []],
  ["a reused object", each((job, n) => job.ack(Object.assign(REUSED, { n }))), [{ n: 0 }, { n: 1 }], []],
  ["the last result", each((job, n) => [job.ack(7), job.ack(n), job.ack(), job.retry()]), [0, 1], []],
  ["an ack without one", ([a, b]) => [a.ack("own"), b.ack()].length, ["own", null], []],
  ["an array for one job", ([a]) => a.ack("own") ?? ["b"], ["own", null], []],
  ["an array for both", each((_, n) => n), [null, null], []],
  ["a promised object", async () => ({ ada: 1, bob: 2 }), [null, null], []],
  [
    "a result that is too large",
    each((job, n) => job.ack("x".repeat(n * 250_000))),
    ["", expect.any(ResultLostError)],
    Array(2).fill(expect.stringContaining("250000 can be kept")),
  ],
  [
    "a result that JSON cannot hold",
    each((job, n) => job.ack({ tokens: [1, 1n][n] })),
    [{ tokens: 1 }, expect.any(ResultLostError)],
    Array(2).fill(expect.stringContaining("plain data")),
  ],
  [
    "a Response by accident",
    ([a]) =>
      Promise.resolve(new Response())
        .then(a.ack.bind(a))
        .then(() => "sent"),
    [null, null],
    Array(2).fill(expect.stringContaining("job.ack is ignored")),
  ],
])("two drains of testJobs, with %s", async (_, handler, results, warnings) => {
  const logged = [];
  const texts = queue("texts").handleBatch(handler, { keepDone: {} });
  const log = (level, message) => level === "warn" && logged.push(message);
  await using app = testJobs(createJobs({ queues: [texts], log }));
  for (const drain of [1, 2]) {
    for (const body of ["a", "b"]) await app.enqueue(texts, body + drain);
    const reading = (await app.run()).map(({ id }) => app.result(texts, id).catch((error) => error));
    expect(await Promise.all(reading)).toEqual(results);
  }
  expect(logged).toEqual(warnings);
});

test("a parent gets null, whatever the handler returns", async () => {
  const texts = queue("texts").handleBatch(each(({ body }) => body));
  const parents = queue("parents").workflow(async (run) => [await run.invoke("text", texts, run.body)]);
  const jobs = createJobs({ queues: [texts, parents] });
  await using app = testJobs(jobs);
  const { id } = await jobs.enqueue(parents, 1);
  await app.run();
  expect(await jobs.result(parents, id)).toEqual([null]);
});
