#!/usr/bin/env node
/**
 * Eddy's commands on Node: `node runtimes/node/main.ts COMMAND`.
 *
 * @module
 */
import { main } from "../cli/main.ts";
import { nodeShell } from "../cli/shells/node.ts";

await main(nodeShell());
