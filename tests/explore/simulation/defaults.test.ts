// needs: release, solo
/** Plays the worlds of `npm run simulate` without flags, which is what a contributor runs first. */
import { expect, test } from "bun:test";

test("the simulation passes with its defaults", async () => {
  const child = Bun.spawn([process.execPath, `${import.meta.dir}/main.ts`], { stderr: "inherit" });
  const output = await new Response(child.stdout).text();
  expect(output).toMatch(/^10000 worlds .* violations: 0$/m);
  expect(await child.exited).toBe(0);
}, 900_000);
