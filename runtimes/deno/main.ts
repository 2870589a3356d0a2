/**
 * Eddy's commands on Deno, such as `deno task worker`. deno.json has the permissions that each needs.
 *
 * @module
 */
import { main } from "../cli/main.ts";
import { denoShell } from "../cli/shells/deno.ts";

await main(denoShell());
