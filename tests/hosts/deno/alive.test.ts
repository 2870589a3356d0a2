/**
 * Tests with a real process that the Deno Platform keeps it alive while a promise is pending, and not longer.
 */
import { expect, test } from "bun:test";
import { DENO, denoEnv, ROOT } from "./process.ts";

async function run(program: string): Promise<{ out: string; code: number }> {
  const child = Bun.spawn([DENO, "eval", "--quiet", "--no-check", program], {
    cwd: ROOT,
    env: denoEnv(),
    stdio: ["ignore", "pipe", "inherit"],
  });
  const out = await new Response(child.stdout).text();
  return { out, code: await child.exited };
}

const PLATFORM =
  'import { denoPlatform } from "./runtimes/platform/deno.ts"; const platform = denoPlatform();';

test("the process waits for a promise that nothing else keeps alive", async () => {
  const { out, code } = await run(`${PLATFORM}
    const pending = new Promise((resolve) => {
      Deno.unrefTimer(setTimeout(resolve, 50));
    }).then(() => console.log("settled"));
    platform.keepAlive(pending);
    platform.keepAlive(Promise.reject(new Error("nobody handles this")));`);
  expect({ out, code }).toEqual({ out: "settled\n", code: 0 });
});

test("a settled promise or a stop listener does not keep it alive", async () => {
  const { out, code } = await run(`${PLATFORM}
    platform.keepAlive(Promise.resolve());
    platform.onStop(() => {});
    console.log("end");`);
  expect({ out, code }).toEqual({ out: "end\n", code: 0 });
});
