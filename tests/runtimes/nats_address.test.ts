/** `?index=true` in an address reaches the adapter. */
import { afterAll, expect, test } from "bun:test";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { chooseBroker } from "../../runtimes/broker_spec.ts";
import { eddy } from "../cli/process.ts";
import { startNats } from "../support/nats_server.ts";

const nats = await startNats();
afterAll(() => nats.stop());

const cancel = (id: string) => eddy(["cancel", "mails", id, "--broker", nats.url]);

test("any node's address may have it, and the server does not receive it", () => {
  expect(chooseBroker("ws://a?index=true,ws://b", {})).toMatchObject({
    urls: ["ws://a", "ws://b"],
    index: true,
  });
});

test("a command's job can be cancelled with index=true, but not with index=false", async () => {
  for (const index of ["true", "false"])
    await eddy(["enqueue", "mails", "1", "--id", index, "--broker", `${nats.url}?index=${index}`]);
  expect(await cancel("true")).toMatchObject({ code: 0 });
  expect(await cancel("false")).toMatchObject({ code: 1, err: expect.stringContaining("index") });
});

test("a job from createJobs can be cancelled", async () => {
  const jobs = createJobs({ broker: `${nats.url}?index=true` });
  const { id } = await jobs.enqueue(queue("mails"), 1).finally(() => jobs.close());
  expect(await cancel(id)).toMatchObject({ code: 0 });
});
