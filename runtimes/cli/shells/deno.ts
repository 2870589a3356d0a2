/**
 * The features of Deno that Eddy's commands need.
 *
 * @module
 */
import process from "node:process";
import { openSqlite } from "../../brokers/node_sqlite.ts";
import { serveHttp } from "../../deno/http_server.ts";
import { denoPlatform } from "../../platform/deno.ts";
import { inCheckout } from "../checkout.ts";
import { UsageError } from "../input/flags.ts";
import { programPath } from "../module_path.ts";
import type { Shell } from "../shell.ts";

const PERMISSIONS = ["read", "write", "net", "env", "run", "sys", "ffi"] as const;

function isGranted(permission: Deno.PermissionDescriptor): boolean {
  const { state, partial } = Deno.permissions.querySync(permission);
  return state === "granted" && !partial;
}

/** Returns how users start this program outside the checkout. */
function inProject(main: string): string {
  if (main.includes("/vendor/eddy/")) return "deno task eddy";
  return main.endsWith(".js") ? `deno run -A ${main}` : `deno run ${main}`;
}

/** Returns the Shell of a Deno process. */
export function denoShell(): Shell {
  const main = programPath("deno/main");
  // Only Eddy's checkout has the tasks.
  const hasTasks = inCheckout();
  return {
    program: [process.execPath, ..."run --no-prompt --allow-read --allow-write --allow-env".split(" "), main],
    platform: denoPlatform(),
    start: hasTasks
      ? { any: "deno task eddy", script: (name) => `deno task ${name}` }
      : { any: inProject(main) },
    permissionHint: (command, flags) =>
      hasTasks
        ? `To permit it, add it to ${flags} of the task in deno.json, or start \`deno run FLAGS runtimes/deno/main.ts ${command}\` with flags of your own.`
        : `To permit it, start \`deno run FLAGS ${main} ${command}\` with it in ${flags}.`,
    permits: (name, what) => isGranted(name === "env" ? { name, variable: what } : { name, path: what }),
    restartArgs() {
      // Deno does not reveal its flags, and the new process must not get more rights than this one.
      if (PERMISSIONS.every((name) => isGranted({ name }))) return ["run", "-A", Deno.mainModule];
      throw new UsageError("On Deno, --watch needs all permissions. Start the command with `deno run -A`");
    },
    stdin: () => Deno.stdin.readable,
    sqlite: openSqlite,
    serve: serveHttp,
  };
}
