/**
 * Names the other queues. They are in `bench/package.json`, so that they are no dependencies of Eddy.
 *
 * @module
 */
import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";

const FOLDER = resolve(import.meta.dir, "..");

interface Manifest {
  readonly devDependencies: Readonly<Record<string, string>>;
}

function readJson(path: string): unknown {
  return JSON.parse(readFileSync(path, "utf8"));
}

function wanted(): Readonly<Record<string, string>> {
  return (readJson(join(FOLDER, "package.json")) as Manifest).devDependencies;
}

function installed(name: string): string | undefined {
  const path = join(FOLDER, "node_modules", name, "package.json");
  return existsSync(path) ? (readJson(path) as { version: string }).version : undefined;
}

/** Returns a peer's name for a table: `BullMQ 6.7.0`. */
export function peer(title: string, name: string): string {
  return `${title} ${installed(name) ?? wanted()[name] ?? ""}`.trim();
}
