/** Messages, help and the dashboard teach the current names. */
import { expect, test } from "bun:test";
import { sources } from "../support/imports.ts";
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
  const deprecated = sources
    .filter(({ path }) => path.startsWith("src/"))
    .flatMap(({ text }) => [...text.matchAll(/@deprecated[^/]*\/\s*readonly (\w+Ms)\b/g)])
    .map(([, name]) => name);
  expect(deprecated).toEqual(expect.arrayContaining(["delayMs", "leaseMs", "maxWaitMs"]));
  const pattern = new RegExp(`\\b(perMs|${deprecated.join("|")})\\b|-(max|delay|expires)-ms\\b`);
  // The port's fields have these names too.
  expect(placesWith(pattern, /^adapters\/kit\//)).toEqual([]);
});

test("only the deprecated calls themselves name a deprecated call", () => {
  const calls =
    /\b(defineWorker|startWorker|testWorker|createWorkersHandler|createCronHandler|new (Producer|Schedules))\b|\ba Producer\b|renew: false|demo --broker/;
  expect(placesWith(calls, /compat|options.definition/)).toEqual([]);
  // These are about jobs that use `job.step` already.
  const ofJobStep = /^src\/(compat\/|job\/saved|workflow\/check_queues|worker\/(active_job|verdicts))/;
  expect(placesWith(/\bjob\.(step|sleep|waitFor|invoke)\b/, ofJobStep)).toEqual([]);
});

test("texts say broker and redrive", () => {
  expect(
    placesWith(/\b(an?|the|this|another|own|new|empty) stores?\b|\brequeue/i, /^adapters\/rabbitmq/),
  ).toEqual([]);
  // "Retry now" is allowed: it runs waiting retries early, and is not a redrive.
  const retry = /^\s*Retry\b(?! now\s*$)/;
  expect(texts.filter(({ place, text }) => place.includes("dashboard") && retry.test(text))).toEqual([]);
});
