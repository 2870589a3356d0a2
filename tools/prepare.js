/**
 * Builds `dist` for `npm ci`, `npm pack` and installs from git.
 * This is JavaScript, because Node runs no TypeScript inside `node_modules`.
 *
 * @module
 */
import { execFileSync, execSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, sep } from "node:path";
import process from "node:process";

/** The development dependencies that the build needs. */
const BUILD_TOOLS = ["@valibot/to-json-schema", "preact", "rolldown", "typescript", "uplot"];

const manifest = JSON.parse(readFileSync("package.json", "utf8"));
const folders = process.cwd().split(sep);
/** npm builds a git dependency in its cache. It runs this script after its install, and again to pack. */
const isInNpmCache = folders.includes("_cacache");

/**
 * Bun installs a git dependency without its development dependencies. They go into a temporary copy, so
 * that they do not stay in the user's project.
 */
function buildInCopy() {
  const cwd = mkdtempSync(join(tmpdir(), "eddy-build-"));
  // Within an npm script, this variable still names npm.
  const { npm_execpath: installer = "" } = process.env;
  const program = basename(installer).startsWith("bun") ? installer : "bun";
  const bun = (...args) => execFileSync(program, args, { cwd, stdio: "inherit" });
  try {
    for (const name of readdirSync(".")) {
      if (name === "node_modules" || name === "package-lock.json") continue;
      cpSync(name, join(cwd, name), { recursive: true });
    }
    const devDependencies = Object.fromEntries(
      BUILD_TOOLS.map((name) => [name, manifest.devDependencies[name]]),
    );
    writeFileSync(join(cwd, "package.json"), JSON.stringify({ ...manifest, devDependencies }));
    bun("install", "--ignore-scripts");
    bun("--bun", "run", "build");
    cpSync(join(cwd, "dist"), "dist", { recursive: true });
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}

if (isInNpmCache && existsSync("dist")) process.exit();
if (folders.includes("node_modules") && !existsSync("node_modules/typescript")) buildInCopy();
// Bun stands in for Node, as it must in the copy above.
else execSync("bun --bun --silent run build", { stdio: "inherit" });
