/**
 * A copy of the project for mutants.
 *
 * @module
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative, resolve } from "node:path";
import { linkPackages } from "../../support/linked_packages.ts";
import type { Mutant } from "./mutant.ts";

const ROOT = resolve(import.meta.dir, "../../..");
/** The parts that a copy needs. The rest is data, history or build output. */
const PARTS = [
  "src",
  "adapters",
  "runtimes",
  "tools",
  "templates",
  "examples",
  "tests",
  "docs",
  "README.md",
  "package.json",
  "deno.json",
  "bunfig.toml",
  "tsconfig.json",
] as const;

/** Some mutants die only in the long size of a test. */
const ENV = { ...process.env, FORCE_COLOR: "0", TEST_RELEASE: "1", TEST_SLICE: undefined };

/** The result of a test run. */
export interface TestRun {
  /** The first test that failed. Undefined if all passed. */
  readonly failed: string | undefined;
  readonly passed: number;
  readonly ms: number;
}

export class Tree {
  readonly #folder = mkdtempSync(join(tmpdir(), "eddy-mutants-"));

  constructor() {
    const filter = (path: string) => !path.includes("node_modules");
    for (const part of PARTS) cpSync(join(ROOT, part), join(this.#folder, part), { recursive: true, filter });
    linkPackages(this.#folder);
  }

  /** Runs tests with a mutant applied (or none), and reverts it. */
  async run(tests: readonly string[], timeoutMs: number, mutant?: Mutant): Promise<TestRun> {
    if (mutant === undefined) return this.#test(tests, timeoutMs);
    const path = join(this.#folder, mutant.file);
    const sound = readFileSync(path, "utf8");
    if (sound.split(mutant.search).length !== 2) {
      throw new Error(`Cannot apply ${mutant.name}: its text does not stand in ${mutant.file} exactly once`);
    }
    writeFileSync(
      path,
      sound.replace(mutant.search, () => mutant.replace),
    );
    try {
      return await this.#test(tests, timeoutMs);
    } finally {
      writeFileSync(path, sound);
    }
  }

  remove(): void {
    rmSync(this.#folder, { recursive: true, force: true });
  }

  async #test(tests: readonly string[], timeoutMs: number): Promise<TestRun> {
    const startedAt = performance.now();
    const files = tests.map((one) => `./${relative(".", one)}`);
    const child = Bun.spawn([process.execPath, "test", "--bail", "--timeout", "60000", ...files], {
      cwd: this.#folder,
      stdout: "pipe",
      stderr: "pipe",
      env: ENV,
      detached: true,
    });
    // A run that ends early skips `afterAll`, which would leave workerd running.
    const exited = child.exited.then(async (code) => {
      await Bun.$`bash -c ${`kill -- -${child.pid}`}`.nothrow().quiet();
      return code;
    });
    // Ctrl-C does not reach a detached process.
    const kill = () => child.kill("SIGKILL");
    process.once("SIGINT", kill);
    let timedOut = false;
    const timer = setTimeout(() => {
      timedOut = true;
      kill();
    }, timeoutMs);
    const [out, err] = await Promise.all([
      new Response(child.stdout).text(),
      new Response(child.stderr).text(),
    ]);
    clearTimeout(timer);
    process.off("SIGINT", kill);
    const code = await exited;
    const ms = performance.now() - startedAt;
    const text = `${out}\n${err}`;
    const passed = Number(/^\s*(\d+) pass$/m.exec(text)?.[1] ?? 0);
    const failed = /^\(fail\) (.+?)(?: \[[\d.]+ms\])?$/m.exec(text)?.[1];
    if (timedOut) return { failed: `no end within ${timeoutMs} ms`, passed, ms };
    if (code === 0) return { failed: undefined, passed, ms };
    // A run that crashes without a failing test proves nothing about the guard.
    if (failed === undefined) throw new Error(`The tests broke down:\n${text.slice(-2_000)}`);
    return { failed, passed, ms };
  }
}
