/**
 * The list of an app's partitions, and the partition of each key. A partition is a whole broker, with all of
 * the app's queues.
 *
 * @module
 */
import { InvalidOptionError } from "../errors.ts";
import { hashOf } from "../util/hash.ts";
import { didYouMean, invalid } from "../util/validate.ts";

export interface PartitionOptions {
  /**
   * The partitions that keys are spread over. Default: all. This list can never change, because keys would
   * move away from their jobs. The others get only the keys that `place` gives them.
   */
  readonly hashed?: readonly string[] | undefined;
  /**
   * Returns the partition of a key, or undefined to leave the choice to the hash. The answer for a key must
   * not change while it has jobs.
   */
  readonly place?: ((key: string) => string | undefined) | undefined;
}

/** A name is safe in a URL, and as a part of a variable's name. */
const NAME = /^[a-z][a-z0-9_]{0,39}$/;
const PURPOSE = "for createJobs";

export class PartitionList {
  readonly names: readonly string[];
  readonly hashed: readonly string[];
  /** The partition that runs the declared schedules. */
  readonly first: string;
  readonly #place: PartitionOptions["place"];

  /** @throws {InvalidOptionError} if a name or an option cannot be used. */
  constructor(names: readonly string[], { hashed = names, place }: PartitionOptions = {}) {
    if (names.length === 0 || !names.every((name) => NAME.test(name))) {
      throw new InvalidOptionError(
        `Invalid partitions ${PURPOSE}: expected names with brokers, such as { a: url }. A name has up to 40 of a-z, 0-9 and _, and begins with a letter`,
      );
    }
    const [first] = hashed;
    if (first === undefined || new Set(names).intersection(new Set(hashed)).size < hashed.length)
      throw invalid("hashed", hashed, PURPOSE, `expected one or more of ${names.join(", ")}, each once`);
    this.names = Object.freeze([...names]);
    this.hashed = [...hashed];
    this.first = first;
    this.#place = place;
  }

  /**
   * Returns the partition of a key. Stored jobs depend on the result, so the hash can never change.
   *
   * @throws {InvalidOptionError} if the key is no text, or `place` names no partition.
   */
  of(key: string): string {
    assertKey(key);
    const placed = this.#place?.(key);
    if (placed !== undefined) return this.named(placed, "from place");
    // Rendezvous hashing: the name with the highest score wins.
    const scores = this.hashed.map((name) => Number.parseInt(hashOf(`${name} ${key}`), 36));
    return this.hashed[scores.indexOf(Math.max(...scores))] as string;
  }

  /** @throws {InvalidOptionError} if there is no partition with this name. */
  named(name: string, purpose = ""): string {
    if (this.names.includes(name)) return name;
    throw invalid("partition", name, purpose, `there is none. ${didYouMean(String(name), this.names)}`);
  }
}

/** Refuses a missing key, which would put all customers into one partition unnoticed. */
export function assertKey(key: string): void {
  if (typeof key !== "string" || key === "")
    throw invalid("key", key, "for a partition", "expected a text, such as a customer's id");
}
