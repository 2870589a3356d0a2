import { expect, test } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { queue } from "../../../runtimes/app/mod.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { Operator } from "../../support/nats_tap.ts";
import { appOn, insist } from "./keys/apps.ts";

test("a kept id stays taken if a cluster reports its job's message as missing", async () => {
  await using stack = new AsyncDisposableStack();
  const { urls } = stack.adopt(await NatsCluster.start(), (one) => one.stop());
  const operator = stack.adopt(await Operator.connect(urls[0]), (one) => one.close());
  const jobs = stack.adopt(appOn(new NatsBroker({ url: urls, keepIds: true })), (one) => one.close());
  const enqueue = () => insist(() => jobs.enqueue(queue("mails", { dedupeWindow: 100 }), 1, { id: "a" }));
  await enqueue();
  // A purge stands for a node that lacks the message. Then the server forgets the id.
  await operator.api("STREAM.PURGE.EDDY_JOBS_mails");
  await Bun.sleep(1_000);
  expect(await enqueue()).toMatchObject({ duplicate: true });
}, 300_000);
