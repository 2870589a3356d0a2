/**
 * The features of Bun that Eddy's commands need.
 *
 * @module
 */
import process from "node:process";
import { openSqlite } from "../../brokers/bun_sqlite.ts";
import { serveHttp } from "../../bun/http_server.ts";
import { bunPlatform } from "../../platform/bun.ts";
import { inCheckout } from "../checkout.ts";
import { programPath } from "../module_path.ts";
import type { Shell } from "../shell.ts";
import { importEddyFromSource } from "./bun_source.ts";

/** Returns the Shell of a Bun process. */
export function bunShell(): Shell {
  const mode = ["production", "test"].find((one) => one === process.env.NODE_ENV) ?? "development";
  const local = mode === "test" ? [] : [".env.local"];
  // With npm, the only Bun may be the one in node_modules.
  const script = (name: string): string => (Bun.which("npm") ? `npm run ${name} --` : `bun run ${name}`);
  return {
    start: inCheckout() ? { any: script("eddy"), script } : { any: "bun --bun eddy" },
    program: [process.execPath, programPath("bun/main")],
    platform: bunPlatform(),
    preloadedEnvFiles: [".env", `.env.${mode}`, ...local, `.env.${mode}.local`],
    importFile(_, importNatively) {
      if (import.meta.url.endsWith(".ts")) importEddyFromSource();
      // Next.js apps import this package, which throws outside their bundler.
      Bun.plugin({
        name: "server-only",
        setup: (build) => void build.module("server-only", () => ({ exports: {}, loader: "object" })),
      });
      return importNatively();
    },
    stdin: () => Bun.stdin.stream() as unknown as AsyncIterable<Uint8Array>,
    sqlite: openSqlite,
    serve: serveHttp,
  };
}
