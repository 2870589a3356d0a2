/**
 * Defines commands about one queue: `COMMAND QUEUE …`. They share flags, exit codes, and the code that opens
 * the queue.
 *
 * @module
 */
import type { QueueCounts } from "../../src/producer/queue_control.ts";
import {
  ANY_QUEUE_FLAG,
  BROKER_FLAG,
  type Command,
  type Context,
  defineCommand,
  FAILED_HELP,
  JSON_FLAG,
  URL_FLAG,
  WORKER_FLAG,
} from "./command.ts";
import { type Flags, type ParsedArgs, UsageError } from "./input/flags.ts";
import type { Io } from "./output/io.ts";
import { printable, printableJson } from "./output/printable.ts";
import { showingProgress } from "./output/progress.ts";
import { ManagedQueue } from "./store/managed_queue.ts";
import { withStore } from "./store/with_store.ts";

/** The flags of all commands that look at queues. */
export const QUEUE_FLAGS = {
  broker: BROKER_FLAG,
  url: URL_FLAG,
  worker: WORKER_FLAG,
  "any-queue": ANY_QUEUE_FLAG,
  json: JSON_FLAG,
} as const satisfies Flags;

/** The command line of such a command. */
export interface QueueArgs<F extends Flags> {
  readonly flags: ParsedArgs<F & typeof QUEUE_FLAGS>["flags"];
  /** The arguments after `QUEUE`. */
  readonly rest: readonly string[];
}

/** The open queue, and what a command needs to work with it. */
export interface AtQueue {
  readonly queue: ManagedQueue;
  readonly io: Io;
  readonly platform: Context["platform"];
  /** The attempts that each job has. Undefined if the worker is not known. */
  readonly maxAttempts: number | undefined;
  /**
   * Waits for long work, and shows its progress on a terminal.
   *
   * @param left returns how many jobs the work has left.
   * @param limit the most jobs that the work changes.
   */
  showingProgress<T>(
    work: () => Promise<T>,
    left: (counts: QueueCounts) => number,
    limit?: number,
  ): Promise<T>;
  /** Prints the result: `text`, or with `--json` the queue's name and `fields`. */
  print(text: string, fields: Readonly<Record<string, unknown>>): void;
}

interface QueueCommand<F extends Flags> {
  readonly name: string;
  /** Further arguments, as the usage line shows them: `"[ID…]"`. Default: none are allowed. */
  readonly rest?: string;
  /** Required flags, for the usage line. */
  readonly needs?: string;
  readonly summary: string;
  readonly about: string;
  /** The meaning of exit codes that differ from the usual. */
  readonly exits?: Readonly<Record<number, string>>;
  /** The flags that only this command has. */
  readonly flags?: F;
  /**
   * True if it is about the whole queue when no argument follows `QUEUE`. It then runs in every partition.
   */
  readonly isForWholeQueue?: boolean;
  readonly printsJsonLines?: boolean;
  /** True to create a missing file or queue. By default a missing one is an error. */
  makes?(args: QueueArgs<F>): boolean;
  /** Throws a `UsageError` if the command line is wrong. Called before the broker is opened. */
  check?(args: QueueArgs<F>): void;
  /** Runs the command and returns the exit code. */
  run(at: AtQueue, args: QueueArgs<F>): Promise<number>;
}

/** Defines a command about one queue. */
export function defineQueueCommand<const F extends Flags = Record<never, never>>(
  command: QueueCommand<F>,
): Command {
  const { rest, needs } = command;
  const flags = { ...command.flags, ...QUEUE_FLAGS } as F & typeof QUEUE_FLAGS;
  return defineCommand({
    name: command.name,
    args: ["QUEUE", rest ?? "", needs ?? ""].filter(Boolean).join(" "),
    summary: command.summary,
    about: command.about,
    exits: { 0: "success", 1: FAILED_HELP, ...command.exits },
    flags,
    inEveryPartition: ({ positionals }) => command.isForWholeQueue === true && positionals.length === 1,
    printsJsonLines: command.printsJsonLines,
    async run(context, { flags: given, positionals }) {
      const [name, ...others] = positionals;
      if (others.length > 0 && rest === undefined) {
        throw new UsageError("Too many arguments: expected one QUEUE");
      }
      const args: QueueArgs<F> = { flags: given, rest: others };
      command.check?.(args);
      if (name === undefined) throw new UsageError("Missing argument: QUEUE");
      const ifAbsent = command.makes?.(args) ? "create" : "refuse";
      return await withStore(context, given, { names: [name], ifAbsent }, async ({ call, worker }) => {
        const queue = new ManagedQueue(call, name);
        const { maxAttempts } = worker?.queues.find((one) => one.handler.queue.name === name)?.options ?? {};
        return await command.run({ ...atQueue(queue, context, given.json), maxAttempts }, args);
      });
    },
  });
}

function atQueue(
  queue: ManagedQueue,
  { io, platform }: Context,
  json: boolean,
): Omit<AtQueue, "maxAttempts"> {
  return {
    queue,
    io,
    platform,
    showingProgress: (work, left, limit = Number.POSITIVE_INFINITY) =>
      showingProgress(work, { io, platform, queue, left, limit }),
    print: (text, fields) => io.out(json ? printableJson({ queue: queue.name, ...fields }) : printable(text)),
  };
}
