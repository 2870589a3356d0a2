/**
 * A copy of the checkout, whose tests run on other versions of some packages.
 *
 * @module
 */
import { cpSync, mkdirSync, symlinkSync } from "node:fs";
import manifest from "../../../package.json" with { type: "json" };
import { ROOT } from "../../hosts/inside/process.ts";
import { linkPackages } from "../../support/linked_packages.ts";
import { sh } from "./oldest.ts";

/** Fills an empty folder. Each package is `NAME@VERSION`, and replaces the pinned one. */
export async function checkoutWith(packages: readonly string[], folder: string): Promise<void> {
  await Bun.write(`${folder}/package.json`, JSON.stringify({ allowScripts: manifest.allowScripts }));
  // From its cache, npm would take an earlier version for `latest`.
  await sh(`npm install --no-prefer-offline ${packages.join(" ")}`, folder);
  const files = "git ls-files --cached --others --exclude-standard";
  await sh(`${files} | tar c -T - dist src/http/dashboard/assets.ts | tar xC '${folder}'`, ROOT);
  // Behind a link, the SDK would use the checkout's API.
  const scope = "node_modules/@opentelemetry";
  cpSync(`${ROOT}/tests/${scope}`, `${folder}/${scope}`, { recursive: true });
  linkPackages(folder);
  // Tests run Prisma's command from here, and generate its client beside it.
  mkdirSync(`${folder}/tests/node_modules`);
  symlinkSync(`${ROOT}/tests/node_modules/.bin`, `${folder}/tests/node_modules/.bin`);
}
