/**
 * Runs a command in the partition that its flags choose, or once in each.
 *
 * @module
 */
import { type Command, type Context, FAILED } from "../command.ts";
import { type Flags, type ParsedArgs, UsageError } from "../input/flags.ts";
import { linesOf } from "../output/error_report.ts";
import type { Io } from "../output/io.ts";
import { printable, printableJson } from "../output/printable.ts";
import { StoppedError } from "../process/stop_signal.ts";
import { chosenApi, partitionAt, type TargetFlags } from "../store/api.ts";
import { choiceOf, keyFlagOf, PartitionNeeded } from "./choice.ts";

type Args = ParsedArgs<Flags>;

/** The command first runs as given, so that an app without partitions gets no further request. */
export async function runInPartitions(command: Command, context: Context, args: Args): Promise<number> {
  let partition = choiceOf(command.flags, args);
  const keyFlag = keyFlagOf(command.flags);
  const selectsJobs = (args.flags.key ?? args.flags.tag) !== undefined;
  if (partition?.key !== undefined && !selectsJobs && command.inEveryPartition?.(args)) {
    throw new UsageError(
      `--${keyFlag} does not select one customer's jobs: this command would affect all keys of the partition. Remove the flag, or use --partition`,
    );
  }
  const api = partition && chosenApi(args.flags as unknown as TargetFlags, context);
  if (partition && api) partition = await partitionAt(api, partition);
  try {
    return await command.run({ ...context, partition }, args);
  } catch (error) {
    if (!(error instanceof PartitionNeeded)) throw error;
    if (!command.inEveryPartition?.(args))
      throw new PartitionNeeded(error.names, "broker" in command.flags ? keyFlag : undefined);
    return await runInEach(error.names, command, context, args);
  }
}

async function runInEach(
  names: readonly string[],
  command: Command,
  context: Context,
  { flags, positionals }: Args,
): Promise<number> {
  const { io } = context;
  const values = new Map<string, unknown>();
  const parts = new Map<string, unknown>();
  let code = 0;
  for (const name of names) {
    const lines: string[] = [];
    const own: Io = Object.assign(Object.create(io), {
      out: (line: string) => (flags.json ? lines.push(line) : io.out(line)),
      err: (line: string) => io.err(`Partition ${name}: ${line}`),
    });
    if (!flags.json) io.out(io.style("bold", printable(`Partition ${name}`)));
    try {
      const inOne = { ...context, io: own, partition: { name }, addToSum: parts.set.bind(parts, name) };
      code = Math.max(code, await command.run(inOne, { flags: { ...flags, partition: name }, positionals }));
      const printed = lines.map((line) => JSON.parse(line));
      values.set(name, command.printsJsonLines ? printed : printed[0]);
    } catch (error) {
      if (error instanceof StoppedError) throw error;
      values.set(name, { error: reportIn(name, error, io) });
      code = FAILED;
    }
    if (!flags.json) io.out("");
  }
  if (flags.json) io.out(printableJson(Object.fromEntries(values)));
  else if (parts.size > 0) command.printSum?.(io, parts);
  return code;
}

/** Prints the error of one partition, and returns its first line. */
export function reportIn(partition: string, error: unknown, io: Io): string {
  const [first = "", ...stack] = linesOf(error);
  for (const line of [`Partition ${partition}: ${first}`, ...stack]) io.err(printable(line));
  return first;
}
