/**
 * The victim on Deno. A process needs `--allow-run` to kill itself.
 *
 * @module
 */
import { denoPlatform, openBroker } from "../../../../runtimes/deno/mod.ts";
import { beVictim } from "../../../support/victim.ts";

await beVictim({
  platform: denoPlatform(),
  openBroker,
  die: () => Deno.kill(Deno.pid, "SIGKILL"),
});
