/** The commands take the object from `createJobs` as a worker, with its broker. */
import { expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../inside/process.ts";
import { scratchJobs } from "./scratch.ts";

const scratch = scratchJobs();

async function eddy(broker: string, ...args: string[]) {
  await Bun.write(
    join(scratch.folder, "worker.ts"),
    `import { createJobs, queue } from "${ROOT}/runtimes/app/mod.ts";
    export const jobs = createJobs({ broker: ${broker}, queues: [queue("notes").handle(() => {})] });`,
  );
  return Bun.$`${process.execPath} ${ROOT}/runtimes/bun/main.ts ${args} 2>&1`
    .cwd(scratch.folder)
    .nothrow()
    .text();
}

test("its broker comes before EDDY_BROKER, and after --broker", async () => {
  const own = '"sqlite:own.sqlite"';
  await eddy(own, "enqueue", "notes", "1");
  expect(readdirSync(scratch.folder).filter((name) => name.endsWith(".sqlite"))).toEqual(["own.sqlite"]);
  expect(await eddy(own, "drain", "--json", "--broker", "memory:")).toContain('"acked":0');
  expect(await eddy(own, "drain", "--json")).toContain('"acked":1');
});

test("a broker from a function is not replaced by the default one", async () => {
  expect(await eddy("() => {}", "enqueue", "notes", "1")).toContain("Pass the broker's URL with --broker");
});

test.each(["worker", "drain"])("eddy %s calls its listener", async (command) => {
  const on = `on: (event) => event.type === "finished" && (console.log("Heard"), process.exit())`;
  await eddy("undefined", "enqueue", "notes", "1");
  expect(await eddy(`undefined, ${on}`, command)).toContain("Heard");
});
