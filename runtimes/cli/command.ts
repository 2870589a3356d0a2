/**
 * The parts of a command, and flags that several commands share.
 *
 * @module
 */
import type { Platform } from "../../src/platform.ts";
import type { BaseJobs } from "../app/jobs.ts";
import type { Flags, ParsedArgs } from "./input/flags.ts";
import type { Io } from "./output/io.ts";
import type { PartitionChoice } from "./partitions/choice.ts";
import type { EnvFiles } from "./process/env_files.ts";
import type { Shell } from "./shell.ts";

/** The runtime, streams and environment that a command runs with. */
export interface Context {
  readonly shell: Shell;
  readonly io: Io;
  readonly platform: Platform;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Holds the jobs of the worker's file, once a command has loaded it. Copies of a context share them. */
  readonly loaded: { jobs?: BaseJobs | undefined };
  readonly envFiles?: EnvFiles;
  /** True if the command has the flag `--url`. */
  readonly takesUrl?: boolean;
  readonly partition?: PartitionChoice | undefined;
  /** Keeps a result for the command's `printSum`. Only set while it runs in every partition. */
  readonly addToSum?: (part: unknown) => void;
  /**
   * Registers a text that is printed if a second signal ends the process. Returns a function that removes it.
   */
  atSecondSignal(words: () => string): () => void;
}

export interface Command<F extends Flags = Flags> {
  readonly name: string;
  /** The arguments in the usage line: `"QUEUE [BODY…]"`. */
  readonly args: string;
  /** One line for the list of commands. */
  readonly summary: string;
  /** The paragraphs of `--help` that explain the command. */
  readonly about: string;
  /** The meaning of each exit code, without {@linkcode MISUSED}, which every command has. */
  readonly exits: Readonly<Record<string, string>>;
  readonly flags: F;
  /** Options in the worker's file that users may look for among the flags. */
  readonly fileOptions?: readonly string[];
  /** True if the command runs once in each partition. Otherwise it needs a flag that chooses one. */
  inEveryPartition?(args: ParsedArgs<F>): boolean;
  /** True if `--json` prints any number of values, one per line. */
  readonly printsJsonLines?: boolean | undefined;
  /** Prints the sum of what the partitions have passed to `addToSum`. */
  printSum?(io: Io, parts: ReadonlyMap<string, unknown>): void;
  /** Runs the command and returns the exit code. An error is printed, and becomes 2 (`UsageError`) or 1. */
  run(context: Context, args: ParsedArgs<F>): Promise<number>;
}

/** Defines a command. Its `run` gets flags of the right types. */
export function defineCommand<const F extends Flags>(command: Command<F>): Command {
  // A command only gets the values of its own flags.
  return command as unknown as Command;
}

/** The exit code of a command that failed. */
export const FAILED = 1;
/** The exit code for an invalid command line. */
export const MISUSED = 2;

/** The meaning of {@linkcode FAILED} for every command. */
export const FAILED_HELP = "failed; standard error says why";

/** The exit codes of commands that end gracefully on the first signal. */
export const SIGNAL_EXITS = { "130, 143": "a second SIGINT or SIGTERM ended the process" } as const;

/** Options of a handler that users may look for among the flags of `worker` and `drain`. */
export const HANDLER_OPTIONS = [
  "concurrency",
  "maxAttempts",
  "timeout",
  "lease",
  "prefetch",
  "backoff",
] as const;

/** `--broker`. */
export const BROKER_FLAG = {
  kind: "text",
  value: "BROKER",
  help: "the broker (default: $EDDY_BROKER, $UPSTASH_REDIS_REST_URL or sqlite:eddy.sqlite)",
} as const;

/** `--url`. */
export const URL_FLAG = {
  kind: "text",
  value: "URL",
  help: "use this HTTP API, with the token $EDDY_TOKEN",
} as const;

/** `--json`. */
export const JSON_FLAG = {
  kind: "switch",
  help: "print JSON",
} as const;

/** `--worker`, for commands that only read a worker's definition. */
export const WORKER_FLAG = {
  kind: "text",
  value: "FILE",
  help: "the worker that defines the queue (default: ./worker.ts, .mts, .js or .mjs, if it exists)",
} as const;

/** `--any-queue`, for commands that look for a worker in the current folder. */
export const ANY_QUEUE_FLAG = {
  kind: "switch",
  help: "accept any queue name and ignore ./worker.ts",
} as const;

/** The part about brokers in `eddy --help`. */
export const BROKER_HELP = `Brokers (--broker, EDDY_BROKER or UPSTASH_REDIS_REST_URL):
  sqlite:FILE         a SQLite file; the default is sqlite:eddy.sqlite
  memory:             keeps nothing; for trials within one process
  postgres://HOST/DB  Postgres
  redis://HOST        Redis; rediss:// for TLS
                      redis+cluster://A,B or redis+sentinel://A,B?name=PRIMARY
  https://HOST        Redis over HTTP, as Upstash serves it
  nats://HOST         NATS JetStream; tls:// for TLS
  wss://HOST          NATS JetStream over WebSocket; for a cluster wss://A,wss://B
                      ?prefix=NAME keeps apps apart
                      ?maxBytes=N sets the size of new streams
                      ?index=true lets you cancel any new job
  amqp://HOST/VHOST   RabbitMQ, or amqps:// with TLS

Credentials belong in the environment, not in the URL:
  Postgres            PGUSER and PGPASSWORD, or put the whole URL into EDDY_BROKER
  RabbitMQ            put the whole URL into EDDY_BROKER: amqp://USER:PASSWORD@HOST
  Redis               EDDY_BROKER_TOKEN, or UPSTASH_REDIS_REST_TOKEN for UPSTASH_REDIS_REST_URL
  NATS                the first that is set of EDDY_NATS_CREDS (a credentials file, or its text),
                      EDDY_BROKER_NKEY_SEED, EDDY_NATS_USER with EDDY_NATS_PASSWORD, EDDY_BROKER_TOKEN`;
