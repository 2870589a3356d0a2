/**
 * The headers that an app adds to its jobs, and that those pass on.
 *
 * @module
 */
import { type Delivery, isHeaderValue } from "../../broker.ts";
import { CASED_HEADER, INHERITED_HEADER } from "../../define/checked.ts";
import type { ResolvedOptions } from "../../define/options.ts";
import { invalid } from "../../util/validate.ts";
import { shownHeaders } from "../groups/headers.ts";
import { sendersHeaders } from "../saved.ts";

export type JobHeaders = Readonly<Record<string, string>>;

/** The key of the app's headers among the options of a job. */
export const APP_HEADERS: unique symbol = Symbol("eddy.headers");

/**
 * Returns the headers that a job passes on: those that its app has listed. A job from HTTP or a command has
 * no such list, so in an app with the option `headers` it passes on all.
 */
export function inheritedFrom(
  job: Pick<Delivery, "headers" | "saved">,
  { inheritsHeaders }: ResolvedOptions,
): JobHeaders | undefined {
  const headers = sendersHeaders(job);
  const list = headers[INHERITED_HEADER];
  if (list === undefined && !inheritsHeaders) return undefined;
  const names = list === undefined ? undefined : new Set(list.split(","));
  const passed = Object.entries(shownHeaders(headers)).filter(
    ([name]) => names?.has(name) ?? !name.startsWith("eddy-"),
  );
  return Object.fromEntries(list === undefined ? passed : [...passed, [INHERITED_HEADER, list]]);
}

/** Returns headers as brokers store them. */
export function storedHeaders(headers: JobHeaders, purpose: string): JobHeaders {
  const names = Object.keys(headers);
  if (names.length === 0) return headers;
  const cased = names.filter((name) => name !== name.toLowerCase()).join();
  if (cased === "") return headers;
  const stored = Object.fromEntries(names.map((name) => [name.toLowerCase(), headers[name] as string]));
  if (Object.keys(stored).length < names.length)
    throw invalid("headers", headers, purpose, "two names differ only in their case. Use one spelling");
  if (!isHeaderValue(cased)) throw invalid("headers", headers, purpose, "too many names have capitals");
  return { ...stored, [CASED_HEADER]: cased };
}
