/**
 * Lists that other programs fill, and from which queues take jobs.
 *
 * @module
 */
import * as v from "valibot";
import { isQueueName, QUEUE_NAME_HELP } from "../../../src/broker.ts";
import { oneOf, options } from "../../kit/core.ts";
import { sourcesByQueue, textThat } from "../../kit/options.ts";

/** A Redis list that other programs fill. */
export interface RedisSource {
  /** The key of the list. */
  readonly list: string;
  /** The format of the elements: `utopia` for those of utopia-php/queue. By default each is a job's body. */
  readonly format?: "utopia" | undefined;
  /** The end with the oldest element: `right`, the default, if producers use `LPUSH`, else `left`. */
  readonly takeFrom?: "left" | "right" | undefined;
}

/** The source of each queue that has one, by the queue's name. */
export type RedisSources = Readonly<Record<string, RedisSource>>;

export const SOURCES_SCHEMA: v.GenericSchema<object, RedisSources> = sourcesByQueue(
  (sources) => typeof sources === "object",
  textThat(isQueueName, `a queue's name: ${QUEUE_NAME_HELP}`),
  options({
    list: textThat((key) => key !== "", "the key of a list"),
    format: v.optional(oneOf(["utopia"])),
    takeFrom: v.optional(oneOf(["left", "right"])),
  }),
);

/** Returns a source as the scripts read it: the command that takes elements, and their format or `''`. */
export function sourceArgs({ format, takeFrom }: RedisSource): string[] {
  return [takeFrom === "left" ? "LPOP" : "RPOP", format ?? ""];
}
