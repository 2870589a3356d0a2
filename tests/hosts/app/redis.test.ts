/** An app whose Redis loses its data. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { type RedisServer, startRedis } from "../../support/redis_server.ts";
import { scratchJobs } from "./scratch.ts";

const { create } = scratchJobs();
const mails = queue<number>("mails").handle(() => {});
const notes = queue<number>("notes").handle(() => {});
let server: RedisServer;
beforeAll(async () => {
  server = await startRedis({ persist: true });
});
afterAll(() => server.stop());

async function flushedApp() {
  const jobs = create({ queues: [mails, notes], broker: server.url });
  const route = jobs.dashboard({ authorize: () => true });
  const post = () =>
    route(new Request("http://localhost/v1/queues/mails/jobs", { method: "POST", body: "1" }));
  const useAll = async () => {
    const { id } = await jobs.enqueue(mails, 1);
    await jobs.enqueue(notes, 1);
    expect((await jobs.find(mails, id))?.state).toBe("ready");
    expect((await post()).status).toBe(201);
    expect((await jobs.drain()).acked).toBe(3);
  };
  await useAll();
  await server.command("FLUSHALL");
  return { jobs, post, useAll };
}

test("one enqueue reports the loss, and then the app works again", async () => {
  const { jobs, useAll } = await flushedApp();
  await expect(jobs.enqueue(mails, 1)).rejects.toThrow("jobs may be lost");
  await useAll();
});

test("one request to the API reports the loss, and then the app works again", async () => {
  const { post, useAll } = await flushedApp();
  expect(await (await post()).json()).toMatchObject({ code: "broker-refused" });
  await useAll();
});
