/** Messages, help and the dashboard teach the current names. */
import { expect, test } from "bun:test";
import { shippedTexts } from "../support/texts.ts";

const texts = shippedTexts();
const sentences = texts.filter(
  ({ place, text }) => /\w[,.:;]? \w/.test(text) && !/^adapters\/(postgres\/sql|redis\/scripts)/.test(place),
);

function placesWith(pattern: RegExp, allowed = /^$/): string[] {
  return sentences
    .filter(({ place, text }) => pattern.test(text) && !allowed.test(place))
    .map(({ place, text }) => `${place}: ${pattern.exec(text)![0]}`);
}

test("no text names an option that has a duration in its place", () => {
  const twins =
    /\b(per|base|max|delay|maxDelay|expires|for|timeout|lease|grace|dedupeWindow|wait|maxWait)Ms\b/;
  // The port's fields have these names.
  expect(placesWith(twins, /^adapters\/kit\//)).toEqual([]);
  expect(placesWith(/-(max|delay|expires)-ms\b/)).toEqual([]);
});

test("texts say broker and redrive", () => {
  expect(
    placesWith(/\b(an?|the|this|another|own|new|empty) stores?\b|\brequeue/i, /^adapters\/rabbitmq/),
  ).toEqual([]);
  // "Retry now" is allowed: it runs waiting retries early, and is not a redrive.
  const retry = /^\s*Retry\b(?! now\s*$)/;
  expect(texts.filter(({ place, text }) => place.includes("dashboard") && retry.test(text))).toEqual([]);
});
