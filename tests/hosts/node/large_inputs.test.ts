/** On Node with a heap of 256 MB, an input at ten times its limit is refused, and other jobs go on. */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { INPUTS } from "./large_inputs.ts";
import { NODE } from "./process.ts";

const SAMPLE = ["body: a list of numbers", "result: a file of 20 MB", "batch: five million jobs"];
/** The most that a refusal may add to the process's peak memory. Writing any of the large inputs adds more. */
const MAX_ADDED_MB = 100;

test.each(sized(SAMPLE, INPUTS))(
  "%s",
  async (name) => {
    const program = `${import.meta.dir}/large_inputs.ts`;
    const child = Bun.spawn([NODE, "--max-old-space-size=256", program, name], { stderr: "pipe" });
    const [output, errors] = await Promise.all([child.stdout.text(), child.stderr.text()]);
    expect(await child.exited, errors).toBe(0);
    const { refusal, next, addedMb, cpuMs } = JSON.parse(output);
    console.log(`${name}: ${cpuMs} ms of CPU time, ${addedMb} MB`);
    expect(refusal).toMatch(
      /are allowed|can be kept|more than 1000 levels|more than 100000 jobs|is larger than/,
    );
    expect(next).toBe("fine");
    expect(addedMb).toBeLessThan(MAX_ADDED_MB);
  },
  300_000,
);
