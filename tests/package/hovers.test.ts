/** The comments that an editor shows for current API name no deprecated API. */
import { expect, test } from "bun:test";
import { globSync, readFileSync } from "node:fs";
import { sources } from "../support/imports.ts";

/** A doc comment, the name that it documents, and that function's parameters. */
const DOCUMENTED =
  /\/\*\*([\s\S]*?)\*\/(?=\s*(?:(?:export|readonly|async|function|type|interface|class|const) )*(#?\w*)(?:\??(?:<\w+>)?\(([^)]*))?)/g;

const comments = sources
  .filter(({ path }) => /^(src|adapters|runtimes)\/(?!.*assets)/.test(path))
  .flatMap(({ path, text }) =>
    [...text.matchAll(DOCUMENTED)].map(([, text, name, parameters = ""]) => ({
      path,
      text,
      name,
      parameters,
    })),
  );
const publicNames = new Set(
  globSync(`${import.meta.dir}/../../tools/api/reports/*.txt`).flatMap((file) =>
    readFileSync(file, "utf8").split(/\W+/),
  ),
);
/** These are not exported, but their members have the names of public ones. */
const INTERNAL = /^src\/(loop\/|job\/(running\/|saved)|workflow\/check_queues)/;
const hovers = comments
  .filter(
    ({ path, text }) =>
      !path.includes("/compat") && !INTERNAL.test(path) && !/@deprecated|@internal/.test(text),
  )
  .filter(({ path, text, name }) =>
    // A member of a union has no name.
    text.includes("@module") ? path.endsWith("mod.ts") : name === "" || publicNames.has(name),
  );

function deprecatedNames(pattern: RegExp): string[] {
  return comments.flatMap(({ text, name }) =>
    text.includes("@deprecated") && pattern.test(name) ? name : [],
  );
}

function placesWith(names: string[], allowed = /^$/): string[] {
  const pattern = new RegExp(`\\b(${names.join("|")})\\b`, "g");
  return hovers
    .filter(({ path }) => !allowed.test(path))
    .flatMap(({ path, text, name, parameters }) =>
      (text.match(pattern) ?? [])
        .filter((old) => !parameters.includes(old))
        .map((old) => `${path} ${name}: ${old}`),
    );
}

test("no hover names an option that has a duration in its place", () => {
  expect(hovers.map(({ name }) => name)).toEqual(expect.arrayContaining(["id", "keepDone", "createJobs"]));
  const options = deprecatedNames(/Ms$/);
  expect(options).toContain("dedupeWindowMs");
  // The port's current fields have these names too.
  expect(placesWith(options, /^src\/(broker\.ts|port\/)|^adapters\/kit\//)).toEqual([]);
});

test("no hover names a deprecated call", () => {
  // Plain words and `waitFor` have current meanings too.
  const calls = deprecatedNames(/[A-Z]\w*(?<!Ms|waitFor)$/);
  expect(calls).toContain("defineWorker");
  const members = ["Producer", "producer\\.\\w+", "new Schedules", "job\\.(step|sleep|waitFor|invoke)"];
  expect(placesWith([...calls, ...members, "renew: false"])).toEqual([]);
});
