// needs: redis, nats, postgres, history, registry, release
/** Runs each bench with a few jobs and checks its output. Nothing is timed. */
import { describe, expect, test } from "bun:test";
import { delimiter, resolve } from "node:path";

const ROOT = resolve(import.meta.dir, "../../..");
const BIN = resolve(ROOT, "node_modules/.bin");
const TIMEOUT_MS = 240_000;

/** The number of figures of each bench, so that a missing one is noticed. */
const FIGURES: Readonly<Record<string, number>> = {
  edge: 27,
  rule: 6,
  requests: 36,
  cost: 48,
  chat: 9,
  link: 20,
  loopback: 13,
  tcp: 6,
  postgres: 10,
  steps: 12,
  live: 26,
  distance: 6,
  database: 7,
  endurance: 1,
  nats: 12,
  latency: 14,
  idle: 6,
  depth: 15,
  capacity: 10,
  list: 12,
  dead: 8,
  growth: 12,
  journals: 2,
  wakes: 2,
  fleet: 8,
  core: 10,
  cold: 4,
};

interface Ended {
  readonly code: number;
  readonly out: string;
  readonly errors: string;
}

async function run(command: readonly string[]): Promise<Ended> {
  const child = Bun.spawn([...command], {
    cwd: ROOT,
    stdin: "ignore",
    stdout: "pipe",
    stderr: "pipe",
    env: { ...Bun.env, PATH: `${BIN}${delimiter}${Bun.env.PATH}` },
  });
  const [code, out, errors] = await Promise.all([
    child.exited,
    new Response(child.stdout).text(),
    new Response(child.stderr).text(),
  ]);
  return { code, out, errors };
}

const bench = (...args: string[]) => run([process.execPath, "bench/main.ts", ...args]);

describe("benches", () => {
  test("are all in this list", async () => {
    const { out } = await bench("--help");
    const named = [...out.matchAll(/^ {2}([a-z]+) {2,}\S/gm)].map(([, name]) => name);
    expect(named.sort()).toEqual(Object.keys(FIGURES).sort());
  });

  for (const [name, figures] of Object.entries(FIGURES)) {
    test(
      name,
      async () => {
        const { code, out, errors } = await bench(name, "--tiny", "--json");
        expect({ code, errors: code === 0 ? "" : errors }).toEqual({ code: 0, errors: "" });
        const lines = out
          .trimEnd()
          .split("\n")
          .map((line) => JSON.parse(line) as Record<string, unknown>);
        for (const line of lines) {
          expect(Object.keys(line)).toEqual(["bench", "case", "value", "unit", "against", "ratio"]);
          expect(line.bench).toBe(name);
          expect(line.value).toBeNumber();
          expect(line.unit).toBeString();
          expect(line.against === null || typeof line.against === "string").toBe(true);
          expect(line.ratio === null || typeof line.ratio === "number").toBe(true);
        }
        const cases = lines.map((line) => line.case);
        expect(new Set(cases).size).toBe(cases.length);
        expect(cases.length).toBe(figures);
      },
      TIMEOUT_MS,
    );
  }

  test(
    "print a table for people",
    async () => {
      const { code, out } = await bench("core", "--tiny");
      expect(code).toBe(0);
      expect(out).toMatch(/^core: the loop alone/m);
      expect(out).toMatch(/^ {2}case +value/m);
      expect(out.match(/µs\/job/g)?.length).toBeGreaterThan(3);
    },
    TIMEOUT_MS,
  );

  test("reject an unknown name", async () => {
    const { code, out, errors } = await bench("nope");
    expect(code).toBe(2);
    expect(out).toBe("");
    expect(errors).toContain('Unknown bench "nope". ');
  });

  test(
    "are correctly typed, including the other queues' packages",
    async () => {
      const { code, out } = await run(["tsc", "--noEmit", "-p", "bench/tsconfig.json"]);
      expect({ code, out }).toEqual({ code: 0, out: "" });
    },
    TIMEOUT_MS,
  );
});
