/** Members with the tag `@internal` reach neither the shipped types nor the API report. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { NODE } from "../hosts/node/process.ts";
import { scratch } from "../surfaces/cli/process.ts";

const ROOT = join(import.meta.dir, "../..");
const SOURCE = `
export interface Options {
  shown: string;
  /** @internal */
  hiddenField: string;
}
export declare class Client {
  constructor(options: Options);
  /** @internal */
  constructor(options: Options, hiddenParameter: number);
  /** @internal For commands. */
  hiddenMethod(): void;
}`;

/** `api_report.test.ts` then fails for such a member in any report, because it counts as vanished. */
test("the report skips internal fields, methods and overloads", async () => {
  await using folder = await scratch();
  await Bun.write(folder.file("mod.ts"), SOURCE);
  await Bun.write(folder.file("package.json"), JSON.stringify({ exports: { ".": "./dist/mod.js" } }));
  await Bun.write(folder.file("tsconfig.json"), "{}");
  const script = `
    import { exportsOf } from ${JSON.stringify(join(ROOT, "tools/api/exports.ts"))};
    console.log(JSON.stringify(exportsOf(${JSON.stringify(folder.path)}).map(({ path }) => path)));`;
  const paths: string[] = await Bun.$`${NODE} --no-warnings --input-type=module --eval ${script}`.json();
  expect([...new Set(paths)].sort()).toEqual([
    "Client",
    "Client.new()",
    "Client.new(1)",
    "Options",
    "Options.shown",
  ]);
}, 120_000);

test("the shipped types keep their comments, but have no internal member", () => {
  const files = [...new Bun.Glob("dist/**/*.d.ts").scanSync(ROOT)];
  const having = (text: string) =>
    files.filter((file) => readFileSync(join(ROOT, file), "utf8").includes(text));
  // An internal member would bring its tag along.
  expect(having("@deprecated")).toContain("dist/src/broker.d.ts");
  expect(having("@internal")).toEqual([]);
});
