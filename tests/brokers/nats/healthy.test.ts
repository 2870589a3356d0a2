import { afterAll } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { testHealthyJobs } from "../../support/healthy_jobs.ts";
import { startNats } from "../../support/nats_server.ts";

const server = await startNats();
afterAll(() => server.stop());

testHealthyJobs(() => new NatsBroker({ url: server.url }));
