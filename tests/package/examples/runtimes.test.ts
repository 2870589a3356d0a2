/** Runs the services and the cron drains on Bun and on Deno, as real processes. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdirSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { tasks } from "../../../deno.json";
import { DENO, ROOT } from "../../hosts/deno/process.ts";
import { RunningCommand } from "../../surfaces/cli/process.ts";

/** Deno's tasks may write only below the project's folder. */
const folder = join(ROOT, ".eddy", `examples-${process.pid}`);
let files = 0;
beforeAll(() => mkdirSync(folder, { recursive: true }));
afterAll(() => rmSync(folder, { recursive: true }));

interface Runtime {
  readonly name: string;
  readonly service: readonly string[];
  readonly cron: (signal: string) => readonly string[];
  /** The line that the cron example prints after its start. */
  readonly registered: RegExp;
}

const RUNTIMES: readonly Runtime[] = [
  {
    name: "bun",
    service: [process.execPath, "tests/upgrades/older/bun_service.ts"],
    cron: () => [process.execPath, "tests/upgrades/older/bun_cron.ts"],
    registered: /^The next drain is at \d{4}-.*:00\.000Z\n/,
  },
  {
    name: "deno",
    service: [DENO, "task", "--quiet", "example:service"],
    // `deno task` forwards SIGINT twice, and the copy can kill a process that is already exiting.
    cron: (signal) =>
      signal === "SIGINT"
        ? tasks["example:cron"].command.split(" ")
        : [DENO, "task", "--quiet", "example:cron"],
    registered: /^Draining by the schedule \* \* \* \* \*\n/,
  },
];

function start(command: readonly string[], broker: string, env: Record<string, string> = {}): RunningCommand {
  return new RunningCommand(command, { cwd: ROOT, env: { NO_COLOR: "1", EDDY_BROKER: broker, ...env } });
}

for (const runtime of RUNTIMES) {
  const fresh = () => {
    files += 1;
    return `sqlite:${relative(ROOT, join(folder, `${runtime.name}-${files}.sqlite`))}`;
  };

  describe(`the service on ${runtime.name}`, () => {
    test("enqueues and runs jobs, serves Eddy's API, and stops gracefully", async () => {
      await using service = start(runtime.service, fresh(), {
        ADDRESS: "127.0.0.1:0",
        EDDY_HTTP_TOKEN: "a-token",
      });
      const [, url] = await service.outputs(/"url":"(http:\/\/127\.0\.0\.1:\d+)"/);
      const signUp = async () => {
        const response = await fetch(`${url}/signup`, {
          method: "POST",
          body: '{"email":"ada@example.com"}',
        });
        return [response.status, await response.json()];
      };
      expect(await signUp()).toEqual([202, { queued: true }]);
      expect(await signUp()).toEqual([202, { queued: false }]);
      await service.outputs(/E-mail sent/);
      const wrong = ['{"email":"no secret"}', '{"email":{"toString":1}}', "{}", "null", "no json", ""];
      for (const body of [...wrong, JSON.stringify({ email: "x".repeat(300) })]) {
        const refused = await fetch(`${url}/signup`, { method: "POST", body });
        const error = expect.stringMatching(
          /^Cannot enqueue job 0 to queue emails.+ at: to \((Invalid email|Invalid type: expected string|Required, but missing)\)$/,
        );
        expect([refused.status, await refused.json()]).toEqual([422, { error }]);
      }
      expect((await fetch(`${url}/health`)).status).toBe(200);
      expect((await fetch(`${url}/v1/queues`)).status).toBe(401);
      const headers = { Authorization: "Bearer a-token" };
      const queues = await fetch(`${url}/v1/queues`, { headers });
      expect([queues.status, await queues.text()]).toEqual([200, expect.stringContaining('"emails"')]);
      const drained = await fetch(`${url}/v1/drain`, { method: "POST", headers });
      expect(await drained.json()).toMatchObject({ stopped: "empty", left: 0 });
      service.signal("SIGTERM");
      const { code, out, err } = await service.exited();
      expect([code, err]).toEqual([0, ""]);
      expect(out.match(/E-mail sent/g)).toHaveLength(1);
      expect(out).not.toContain("a-token");
    });

    test("refuses a public address without a token", async () => {
      await using service = start(runtime.service, "memory:", { ADDRESS: "0.0.0.0:0" });
      const { code, err } = await service.exited();
      expect([code, err]).toEqual([1, expect.stringContaining("Missing EDDY_HTTP_TOKEN")]);
    });
  });

  describe(`the cron drain on ${runtime.name}`, () => {
    test.each(["SIGTERM", "SIGINT"])("is scheduled, and ends after %s", async (signal) => {
      await using cron = start(runtime.cron(signal), fresh(), { DENO_SERVE_ADDRESS: "tcp:127.0.0.1:0" });
      await cron.outputs(runtime.registered);
      cron.signal(signal);
      expect(await cron.exited()).toMatchObject({ code: 0, err: "" });
    });
  });
}

test("the cron drain on bun empties the queue", async () => {
  const broker = `sqlite:${join(folder, "cron.sqlite")}`;
  await using enqueue = new RunningCommand(
    [process.execPath, "runtimes/bun/main.ts", "enqueue", "emails", "--broker", broker],
    { cwd: ROOT, input: '{"to":"ada@example.com","subject":"x"}\n'.repeat(20) },
  );
  expect((await enqueue.ended()).code).toBe(0);
  const program = `
        const { tick } = await import("./tests/upgrades/older/bun_cron.ts");
        console.log(JSON.stringify([await tick(), await tick(AbortSignal.abort())]));`;
  await using run = start([process.execPath, "-e", program], broker);
  const { code, out, err } = await run.exited();
  expect([code, err]).toEqual([0, ""]);
  // The lines before are the handlers' log.
  expect(JSON.parse(out.trimEnd().split("\n").at(-1) ?? "")).toMatchObject([
    { jobs: 20, acked: 20, stopped: "empty", left: 0 },
    { jobs: 0, stopped: "signal", left: 0 },
  ]);
});
