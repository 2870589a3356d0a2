/**
 * The features of Node that Eddy's commands need.
 *
 * @module
 */
import process from "node:process";
import { openSqlite } from "../../brokers/node_sqlite.ts";
import { serveHttp } from "../../node/http_server.ts";
import { nodePlatform } from "../../platform/node.ts";
import { inCheckout } from "../checkout.ts";
import { programPath } from "../module_path.ts";
import type { Shell } from "../shell.ts";
import { importOnNode } from "./node_import.ts";

/** Creates the Shell of a Node process. */
export function nodeShell(): Shell {
  return {
    start: { any: inCheckout() ? "node runtimes/node/main.ts" : "node_modules/.bin/eddy" },
    program: [process.execPath, programPath("node/main")],
    platform: nodePlatform(),
    importFile: importOnNode,
    stdin: () => process.stdin,
    sqlite: openSqlite,
    serve: serveHttp,
  };
}
