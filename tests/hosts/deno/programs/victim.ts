/**
 * The victim on Deno. A process needs `--allow-run` to kill itself.
 *
 * @module
 */
import { detectRuntime } from "../../../../runtimes/app/process/detect.ts";
import { beVictim } from "../../../support/victim.ts";

await beVictim({
  ...detectRuntime(),
  die: () => Deno.kill(Deno.pid, "SIGKILL"),
});
