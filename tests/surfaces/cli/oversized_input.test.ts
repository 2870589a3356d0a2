/** Input far beyond its limit, on Node with a small heap. */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { IMPORT_EDDY, RunningCommand, START, scratch } from "./process.ts";

const [NODE, MAIN] = START.node;
const EDDY = [NODE, "--max-old-space-size=256", MAIN];

/** Pipes the output of a shell's command into `enqueue`, so that this process need not hold it. */
async function enqueue(source: string, ...flags: string[]) {
  await using folder = await scratch();
  const line = `(${source}) 2>/dev/null | "$@"`;
  await using command = new RunningCommand(["sh", "-c", line, "sh", ...EDDY, "enqueue", "q", ...flags], {
    cwd: folder.path,
  });
  return await command.ended();
}

const ARRAY_BYTES = sized(260_000_000, 2_560_000_000);

test.each(
  [
    ["with an element on each line", `echo [; yes {}, | head -c ${ARRAY_BYTES}`],
    ["on one line", `printf [; yes {}, | tr -d '\\n' | head -c ${ARRAY_BYTES}`],
    ["of blank lines", `echo [; yes '' | head -c ${ARRAY_BYTES}`],
  ].slice(0, sized(1, 3)),
)("too large an array %s is refused", async (_, source) => {
  const { code, err } = await enqueue(source);
  expect(err).toContain("The array is larger than 256 MB");
  expect(code).toBe(1);
});

test("an array within its limit needs no room in the heap", async () => {
  const { code, err } = await enqueue(`echo [; yes 1234567, | head -c ${sized(9_000_000, 252_000_000)}`);
  expect(err).toContain("The array does not end");
  expect(code).toBe(1);
});

test("nothing but blank lines is refused", async () => {
  const { code, err } = await enqueue("yes '' | head -c 16000000");
  expect(err).toContain("Nothing to enqueue");
  expect(code).toBe(1);
});

test("a request ends at its limit on lines, also if they are blank, and the worker goes on", async () => {
  await using folder = await scratch({
    "worker.ts": `${IMPORT_EDDY}
      export const jobs = createJobs({ queues: [queue("q").handle((job) => console.log("ran", job.body))] });`,
  });
  const token = "a-token-for-this-test";
  await using worker = new RunningCommand([...EDDY, "worker", "--http", "0", "--broker=memory:"], {
    cwd: folder.path,
    env: { EDDY_TOKEN: token },
  });
  const [, url] = await worker.outputs(/Serving HTTP url=(\S+)/);
  const post = (body: string) =>
    fetch(new URL("/v1/queues/q/jobs", url), {
      method: "POST",
      headers: { authorization: `Bearer ${token}`, "content-type": "application/x-ndjson" },
      body,
    });
  const refused = await post("\n".repeat(1_000_000));
  expect(refused.status).toBe(413);
  expect(await refused.json()).toMatchObject({ code: "too-large", unsentFrom: 100_001 });
  expect((await post("7\n")).status).toBe(200);
  await worker.outputs(/ran 7/);
});
