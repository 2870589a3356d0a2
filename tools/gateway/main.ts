/**
 * `npm run redis-http`: the development gateway as a command.
 *
 * @module
 */
import { randomBytes } from "node:crypto";
import { type Flags, parseFlags, UsageError } from "../../runtimes/cli/input/flags.ts";
import { bunPlatform } from "../../runtimes/platform/bun.ts";
import { type Gateway, startGateway } from "./gateway.ts";

const HELP = `Serves a Redis over HTTP, in Upstash's protocol, for development and tests.

Usage: npm run redis-http -- [options]

  --redis URL     the Redis, as redis://host:6379 or rediss://user:password@host:6379/0
                  (EDDY_REDIS_URL; default redis://127.0.0.1:6379)
  --port N        the port to listen on; 0 for a free one (default 8079)
  --host ADDRESS  the address to listen on (default 127.0.0.1)
  --token TOKEN   the token that requests must send
                  (EDDY_REDIS_HTTP_TOKEN; default: a random one, which is printed)
  --help, -h      print this

Other users can see the command line. Put passwords and tokens into the environment.
`;

const FLAGS = {
  redis: { kind: "text", value: "URL", help: "" },
  port: { kind: "count", unit: "", least: 0, default: 8079, help: "" },
  host: { kind: "text", value: "ADDRESS", default: "127.0.0.1", help: "" },
  token: { kind: "text", value: "TOKEN", help: "" },
} as const satisfies Flags;

function start(args: readonly string[], env: NodeJS.ProcessEnv): Gateway {
  const { flags, positionals } = parseFlags(FLAGS, args);
  // It may be a token, so it is not repeated.
  if (positionals.length > 0) throw new UsageError("Cannot read the arguments: one has no option before it");
  // An empty variable counts as not set.
  const redis = flags.redis ?? (env.EDDY_REDIS_URL || undefined);
  const token = flags.token ?? (env.EDDY_REDIS_HTTP_TOKEN || undefined);
  const gateway = startGateway({
    ...(redis === undefined ? {} : { redis }),
    token: token ?? randomBytes(24).toString("base64url"),
    port: flags.port,
    hostname: flags.host,
    log: (line) => console.error(line),
  });
  console.log(`Redis over HTTP at ${gateway.url}`);
  if (token === undefined) console.log(`Token: ${gateway.token}`);
  return gateway;
}

const args = process.argv.slice(2);
if (args.includes("--help") || args.includes("-h")) {
  process.stdout.write(HELP);
} else {
  try {
    const gateway = start(args, process.env);
    bunPlatform().onStop(() => void gateway.stop().then(() => process.exit(0)));
  } catch (error) {
    console.error((error as Error).message);
    process.exitCode = error instanceof UsageError ? 2 : 1;
  }
}
