/**
 * Durations as people write them: `90s`, `10m`.
 *
 * @module
 */

import * as v from "valibot";
import { expectedDuration, parseDuration } from "../../../src/util/parse_duration.ts";

/** A schema for a duration as a text. Returns its milliseconds. */
export const DURATION = v.pipe(
  v.custom<string>(
    (text) => typeof text === "string" && Number.isSafeInteger(parseDuration(text)),
    ({ input }) => expectedDuration(input),
  ),
  v.check((text) => parseDuration(text) > 0, "a duration of 1ms or more"),
  v.transform(parseDuration),
  v.maxValue(10_000_000 * 86_400_000, "at most 10,000,000 days"),
);
