/**
 * The flags that choose one of an app's partitions.
 *
 * @module
 */
import { didYouMean } from "../../../src/util/validate.ts";
import { type Flags, type ParsedArgs, UsageError } from "../input/flags.ts";

/** One partition, by its name or by a key. */
export interface PartitionChoice {
  readonly name?: string | undefined;
  readonly key?: string | undefined;
}

export const PARTITION_FLAGS = {
  partition: { kind: "text", value: "NAME", help: "use only this partition" },
  for: { kind: "text", value: "KEY", help: "enqueue for this customer, or reach one job in their partition" },
} as const satisfies Flags;

/** Returns the name of the flag for a key. `--for` may already be a command's flag for a time. */
export function keyFlagOf(flags: Flags): string {
  return flags.for?.kind === "duration" ? "for-key" : "for";
}

/** Adds these flags to a command that has `--broker`. */
export function withPartitionFlags(flags: Flags): Flags {
  if (!("broker" in flags)) return flags;
  return { ...flags, partition: PARTITION_FLAGS.partition, [keyFlagOf(flags)]: PARTITION_FLAGS.for };
}

/** @throws {UsageError} if the flags contradict each other. */
export function choiceOf(flags: Flags, { flags: given }: ParsedArgs<Flags>): PartitionChoice | undefined {
  const [name, key] = [given.partition, given[keyFlagOf(flags)]] as (string | undefined)[];
  if ((name ?? key) === undefined) return undefined;
  if (name && key) throw new UsageError(`Use either --partition or --${keyFlagOf(flags)}, not both`);
  if (given["any-queue"])
    throw new UsageError("Remove --any-queue: it ignores the worker's file, which has the partitions");
  return { name, key };
}

/** A command has found partitions, and no flag chooses one. It has changed nothing yet. */
export class PartitionNeeded extends UsageError {
  readonly names: readonly string[];

  constructor(names: readonly string[], keyFlag?: string) {
    const byKey = keyFlag === undefined ? "" : `--${keyFlag} KEY, or `;
    super(`This command needs one partition. Pass ${byKey}--partition with ${names.join(" or ")}`);
    this.names = names;
  }
}

/** @throws {UsageError} if the name is not in the list. */
export function assertPartition(name: string | undefined, names: readonly string[]): void {
  if (name === undefined || names.includes(name)) return;
  if (names.length === 0) throw new UsageError("This app has no partitions. Remove --partition");
  throw new UsageError(`Invalid --partition: there is none of that name. ${didYouMean(name, names)}`);
}
