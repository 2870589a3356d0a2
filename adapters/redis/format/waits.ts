/**
 * Turns a job's wait and signals into a part of its record, and back. See `scripts/storage/waits.ts`.
 *
 * @module
 */
import type { JobRef, MovedJob, Signal, Wait } from "../../../src/broker.ts";

export type RedisWaits = Pick<MovedJob, "wait" | "signals">;

/** Returns the names and the children as they are stored. */
export function waitTexts({ names, children }: Omit<Wait, "seen">): string[] {
  const lists = [names, children.map(({ queue, id }) => `${queue}|${id}`)];
  return lists.map((items) => (items.length === 0 ? "" : ` ${items.join(" ")} `));
}

export function writeWaits({ wait = { names: [], children: [] }, signals = [] }: RedisWaits): string {
  const text = ["", ...waitTexts(wait), ...signals.map((signal) => signal.join(" "))].join("\r");
  return text === "\r\r" ? "" : text;
}

export function readWaits(text: string): RedisWaits {
  const [, names = "", children = "", ...signals] = text.split("\r");
  const items = (list: string) => list.split(" ").slice(1, -1);
  return {
    ...((names || children) && { wait: { names: items(names), children: items(children).map(readRef) } }),
    ...(signals.length > 0 && { signals: signals.map(readSignal) }),
  };
}

function readRef(text: string): JobRef {
  const [queue = "", id = ""] = text.split("|");
  return { queue, id };
}

function readSignal(text: string): Signal {
  const space = text.indexOf(" ");
  return [text.slice(0, space), text.slice(space + 1)];
}
