/** A runtime on which one of Eddy's tricks has stopped working. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { Workerd } from "../support/workerd.ts";
import { RunningCommand, scratch } from "../surfaces/cli/process.ts";
import { DENO } from "./deno/process.ts";
import { cleanEnv, ROOT } from "./inside/process.ts";

const pathOf = (file: string) => JSON.stringify(join(ROOT, file));

/** Runs a program on Deno after some code has changed the runtime. */
async function afterChange(change: string, program: string, ...args: string[]) {
  await using folder = await scratch({
    "main.js": `${change}; await import(${pathOf("runtimes/app/mod.ts")}); await import(${pathOf(program)});`,
  });
  const command = [DENO, "run", "-A", "--config", "deno.json", folder.file("main.js"), ...args];
  await using running = new RunningCommand(command, { cwd: ROOT, env: cleanEnv() });
  return await running.ended();
}

test.each([
  ["does nothing", "() => {}"],
  ["throws", "() => { throw new Error() }"],
])("if clearing a context %s, Eddy warns once and uses the context of its import", async (_, clear) => {
  const change = `Deno.internal = Symbol(); Deno[Deno.internal] = { core: { setAsyncContext: ${clear} } }`;
  const { out, err } = await afterChange(change, "tests/hosts/process/tenants_main.ts", "drain");
  expect(JSON.parse(out)).toEqual({ ended: 1_000, wrong: [] });
  expect(JSON.parse(err)).toMatchObject({ level: "warn", message: expect.stringContaining("at start-up") });
});

test("if Bun passes a context to timeouts and to new modules, Eddy warns once", async () => {
  await using folder = await scratch({
    "main.js": `
      import { AsyncResource } from "node:async_hooks";
      import { emptyContext } from ${pathOf("runtimes/platform/shared/empty_context.ts")};
      AbortSignal.timeout = () => ({ addEventListener: (_, listener) => setTimeout(listener) });
      const load = async () => (console.log("Imported"), { default: new AsyncResource("module") });
      globalThis.Function = new Proxy(Function, { construct: () => load, apply: () => load });
      await emptyContext();
      await emptyContext();`,
  });
  const { out, err } = await new RunningCommand([process.execPath, "main.js"], { cwd: folder.path }).ended();
  expect(out).toBe("Imported\n");
  expect(JSON.parse(err)).toMatchObject({ level: "warn", message: expect.stringContaining("at start-up") });
});

test("if dispatchEvent cannot be wrapped, a helper's rejection still stays in its run", async () => {
  const change = `Object.defineProperty(globalThis, "dispatchEvent", { value: dispatchEvent, writable: false })`;
  const { code, out, err } = await afterChange(change, "tests/hosts/process/rejections_main.ts", "drain", "");
  expect([code, err]).toEqual([0, ""]);
  expect(JSON.parse(out)).toMatchObject({ failed: 6, ended: 3 });
});

test("if workerd passes a request's context to a timeout, Eddy logs an error", async () => {
  await using folder = await scratch({
    "worker.js": `
      import { onlyBindings } from ${pathOf("runtimes/platform/cloudflare/env_context.ts")};
      export default {
        async fetch({ url }) {
          const errors = [];
          console.error = (line) => errors.push(JSON.parse(line).message);
          if (url.endsWith("/changed"))
            AbortSignal.timeout = () => ({ addEventListener: (_, listener) => setTimeout(listener) });
          await onlyBindings();
          return Response.json(errors);
        },
      };`,
  });
  const workerd = await Workerd.start({ entry: folder.file("worker.js") });
  try {
    expect(await workerd.json<string[]>("/")).toEqual([]);
    expect(await workerd.json<string[]>("/changed")).toEqual([expect.stringContaining("Jobs see the")]);
  } finally {
    await workerd.stop();
  }
});
