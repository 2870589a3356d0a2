/**
 * Serves the scenarios on Bun, Deno or Node: `program.ts MODE NATS_URL ECHO_URL`. Prints its port.
 * `/N` runs the scenario with that index, and responds with its outcome.
 *
 * @module
 */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { argv } from "node:process";
import { detectRuntime } from "../../../../runtimes/app/process/detect.ts";
import { chooseBroker } from "../../../../runtimes/brokers/spec.ts";
import { type Mode, play } from "../play.ts";
import type { Scenario } from "../scenario.ts";
import { NATS_SCENARIOS } from "./list.ts";

const [mode, natsUrl, echoUrl] = argv.slice(2) as [Mode, string, string];

async function run(scenario: Scenario) {
  const { platform, openBroker } = detectRuntime();
  return await play(scenario, mode, await openBroker(chooseBroker(natsUrl, {}), platform), echoUrl);
}

const server = createServer(async (request, response) => {
  const scenario = NATS_SCENARIOS[Number(request.url?.slice(1))] as Scenario;
  response.end(JSON.stringify(await run(scenario).catch((error) => error.stack)));
});
server.listen(0, "127.0.0.1", () => console.log(`port ${(server.address() as AddressInfo).port}`));
