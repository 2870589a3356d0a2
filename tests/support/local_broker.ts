/**
 * `npm run broker`: runs one of the tests' servers for development. It needs only the root's packages.
 *
 * @module
 */
import { type Flags, parseFlags, UsageError } from "../../runtimes/cli/input/flags.ts";
import { startRedisOverHttp } from "./gateway.ts";
import { listenOn } from "./kept_server.ts";
import { startNats } from "./nats_server.ts";
import { program } from "./programs/program.ts";

const HELP: string = `Starts a broker on 127.0.0.1, and prints its variables for .env or .dev.vars.

Usage: npm run broker -- redis|nats [--port N]

  redis     Redis over HTTP, on port 8079
  nats      NATS over WebSocket, with JetStream, on port 8080
  --port N  another port; 0 for a free one

A server that is not on PATH is installed in node_modules/.cache, from Debian's packages or conda-forge.`;

const FLAGS = { port: { kind: "count", unit: "", least: 0, help: "" } } as const satisfies Flags;
const TOKEN: string = "dev";

interface LocalBroker {
  readonly name: string;
  readonly program: string;
  readonly port: number;
  start(port: number): Promise<{ readonly url: string; readonly tcpUrl?: string; stop(): Promise<void> }>;
}

const BROKERS: readonly LocalBroker[] = [
  {
    name: "redis",
    program: "redis-server",
    port: 8079,
    async start(port) {
      const { gateway, stop } = await startRedisOverHttp({ persist: true }, { port, token: TOKEN });
      return { url: gateway.url, stop };
    },
  },
  {
    name: "nats",
    program: "nats-server-2.10",
    port: 8080,
    start: (webSocketPort) => startNats({ webSocketPort, config: `authorization { token: "${TOKEN}" }` }),
  },
];

/** Another server on the port would otherwise pass for ours. */
async function assertFree(port: number): Promise<void> {
  const server = await listenOn(port);
  if (server === undefined) throw new Error(`Port ${port} is in use. Choose another one with --port`);
  await new Promise((resolve) => server.close(resolve));
}

async function main(args: readonly string[]): Promise<void> {
  if (args.includes("--help") || args.includes("-h")) return console.log(HELP);
  const { flags, positionals } = parseFlags(FLAGS, args);
  const given = positionals.join(" ");
  const broker = BROKERS.find(({ name }) => name === given);
  if (broker === undefined)
    throw new UsageError(`${given ? `Unknown broker "${given}"` : "Missing broker"}. Pass redis or nats`);

  const port = flags.port ?? broker.port;
  console.log(`Using ${program(broker.program)}`);
  await assertFree(port);
  const server = await broker.start(port);
  for (const signal of ["SIGINT", "SIGTERM"])
    process.on(signal, () => server.stop().then(() => process.exit()));
  if (server.tcpUrl) console.log(`Bun, Deno and Node can also use ${server.tcpUrl}`);
  console.log(
    "The broker is ready. Ctrl+C stops it and deletes its jobs. Add these lines to .env or .dev.vars:\n",
  );
  console.log(`EDDY_BROKER=${server.url}\nEDDY_BROKER_TOKEN=${TOKEN}`);
}

await main(process.argv.slice(2)).catch((error: Error) => {
  console.error(error.message);
  process.exit(error instanceof UsageError ? 2 : 1);
});
