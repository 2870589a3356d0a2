/**
 * Installs a package into a folder, without root: from Debian's packages, or else from conda-forge.
 *
 * @module
 */
import { existsSync, globSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Package } from "./packages.ts";

/** This file is written last. Installations contain their own path, so they cannot be moved into place. */
const COMPLETE = ".complete";

export function isInstalled(folder: string): boolean {
  return existsSync(join(folder, COMPLETE));
}

/**
 * Puts the package's programs into `bin` in the folder.
 *
 * @throws {Error} that says what to install, and why each source failed.
 */
export function install(source: Package, folder: string): void {
  const reasons: string[] = [];
  for (const installFrom of [fromApt, fromConda]) {
    rmSync(folder, { recursive: true, force: true });
    try {
      installFrom(source, folder);
      writeFileSync(join(folder, COMPLETE), "");
      return;
    } catch (error) {
      reasons.push(`  ${(error as Error).message}`);
    }
  }
  const programs = Object.keys(source.programs).join(", ");
  const advice = `Could not install ${source.apt[0]}. Install it yourself, with ${programs} on PATH.`;
  throw new Error([advice, ...reasons].join("\n"));
}

function fromApt({ apt, release = "", programs, folders = {}, loader }: Package, folder: string): void {
  if (Bun.which("apt-get") === null) throw new Error("apt-get is not on PATH");
  run("apt-get", ["sh", join(import.meta.dir, "unpack.sh"), folder, release, ...apt]);
  const root = join(folder, "root");
  const unpacked = (pattern: string): string[] =>
    globSync(pattern, { cwd: root }).map((path) => join(root, path));
  const variables = Object.entries({ LD_LIBRARY_PATH: "{usr/,}lib/*-linux-gnu{,/pulseaudio}", ...folders })
    .map(([name, pattern]) => `export ${name}=${quoted(unpacked(pattern).join(":"))}\n`)
    .join("");
  mkdirSync(join(folder, "bin"));
  for (const [name, pattern] of Object.entries(programs)) {
    const [path] = unpacked(pattern);
    if (path === undefined) throw new Error(`The packages from apt-get have no ${pattern}`);
    const command = [...(loader ? unpacked(loader) : []), path].map(quoted).join(" ");
    const script = `#!/bin/sh\n${variables}exec ${command} "$@"\n`;
    writeFileSync(join(folder, "bin", name), script, { mode: 0o755 });
  }
}

function fromConda({ conda }: Package, folder: string): void {
  if (conda === undefined) throw new Error("conda-forge has no such package");
  const tool = ["micromamba", "mamba", "conda"].find((name) => Bun.which(name) !== null);
  if (tool === undefined) throw new Error("micromamba, mamba and conda are not on PATH");
  run(tool, [tool, "create", "-y", "-q", "-p", folder, "--override-channels", "-c", "conda-forge", conda]);
}

function run(tool: string, command: string[]): void {
  const { success, stderr } = Bun.spawnSync(command);
  if (!success) throw new Error(`${tool} failed: ${stderr.toString().trim().slice(-500)}`);
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}
