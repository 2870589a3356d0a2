/**
 * Servers, and workers in processes of their own.
 *
 * @module
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { NatsBroker } from "../../../../adapters/nats/mod.ts";
import { freePort } from "../../../support/kept_server.ts";
import { untilFormed } from "../../../support/nats_cluster.ts";
import { type NatsVersion, startNats } from "../../../support/nats_server.ts";
import { Operator } from "../../../support/nats_tap.ts";
import { appOn } from "./apps.ts";

/** Versions, and their numbers of nodes. */
export const SETUPS = [
  ["2.10", 1],
  ["newest", 1],
  ["newest", 3],
] as const;

export async function startServers(stack: AsyncDisposableStack, version: NatsVersion, replicas: number) {
  const ports = await Promise.all(Array.from({ length: replicas }, () => freePort()));
  const routes = ports.map((port) => `"nats-route://127.0.0.1:${port}"`);
  const starting = ports.map(async (port) => {
    const config = `cluster { name: "eddy", host: "127.0.0.1", port: ${port}, routes: [${routes}] }`;
    const server = await startNats({ version, name: `node-${port}`, ...(replicas > 1 && { config }) });
    return stack.adopt(server, () => server.stop());
  });
  const servers = await Promise.all(starting);
  await untilFormed(servers);
  const url = servers.map((one) => one.url);
  const operator = stack.adopt(await Operator.connect(url[0]!), (one) => one.close());
  const connect = (...queues: Parameters<typeof appOn>[1][]) =>
    stack.adopt(appOn(new NatsBroker({ url, replicas, onWarning() {} }), ...queues), (app) => app.close());
  return { broker: { url, replicas }, servers, operator, connect };
}

/** Creates the file to which workers append their notes. */
export function notesFile<Note>(stack: AsyncDisposableStack) {
  const folder = mkdtempSync(join(tmpdir(), "eddy-keys-"));
  stack.defer(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "notes");
  writeFileSync(file, "");
  // A kill can cut a line short.
  const notes = (): Note[] =>
    (readFileSync(file, "utf8").match(/^\{.*\}$/gm) ?? []).map((line) => JSON.parse(line));
  return { file, notes };
}

export function spawnWorker(stack: AsyncDisposableStack, program: string, settings: object) {
  const command = [process.execPath, join(import.meta.dir, program), JSON.stringify(settings)];
  return stack.adopt(Bun.spawn(command, { stdin: "pipe" }), async (child) => {
    child.kill("SIGKILL");
    await child.exited;
  });
}

/** Asks one of a queue's three leaders to step down. Returns true if it did. */
export async function stepDown(operator: Operator, queue: string, leader: number): Promise<boolean> {
  const subjects = [
    `STREAM.LEADER.STEPDOWN.EDDY_JOBS_${queue}`,
    `STREAM.LEADER.STEPDOWN.EDDY_STATE_${queue}`,
    `CONSUMER.LEADER.STEPDOWN.EDDY_JOBS_${queue}.eddy_normal`,
  ];
  return (await operator.api(subjects[leader]!).catch(() => {}))?.success === true;
}
