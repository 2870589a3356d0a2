/**
 * Loads the file that `serve` runs, which has the shape of a Cloudflare Worker.
 *
 * @module
 */
import { existsSync } from "node:fs";
import type { Jobs } from "../../app/app_jobs.ts";
import type { Context } from "../command.ts";
import { CommandError } from "../input/flags.ts";
import { invocation } from "../output/help.ts";
import { loadFile } from "./load_worker.ts";

/** The file's default export. */
export interface Entry {
  fetch(request: Request, env: Context["env"], ctx: object): Response | Promise<Response>;
  readonly scheduled?: unknown;
}

export interface LoadedApp {
  readonly file: string;
  readonly entry: Entry;
  readonly jobs: Jobs;
}

/** @throws {CommandError} if the file cannot be served as it is written. */
export async function loadApp(named: string | undefined, context: Context): Promise<LoadedApp> {
  const { file, value } = await loadFile(named, context, "FILE", (exports, created) => {
    const exported = created.filter((jobs) => Object.values(exports).includes(jobs));
    return { entry: Object(exports.default), apps: exported.length > 0 ? exported : created };
  });
  const { entry, apps } = value;
  const refusal = (why: string): Error => new CommandError(`Cannot serve ${file}: ${why}`);
  if (typeof entry.fetch !== "function") {
    const other =
      named === undefined && existsSync("index.ts")
        ? `name the file with your routes: \`${invocation("serve", context.shell)} index.ts\``
        : `run only its jobs with \`${invocation("worker", context.shell)}\``;
    throw refusal(`it has no default export with fetch. Add \`export default { fetch }\`, or ${other}`);
  }
  const unsupported = unsupportedFields(entry).join(", ");
  if (unsupported !== "") {
    throw refusal(
      `its default export has ${unsupported}, but only fetch and scheduled are supported. Remove the rest, or call jobs.start() in a server of your own`,
    );
  }
  const [jobs, ...others] = apps;
  if (jobs === undefined) throw refusal("neither it nor its imports call `createJobs({ queues })`");
  if (others.length > 0)
    throw refusal(`it has ${apps.length} results of createJobs. Export only the one whose jobs should run`);
  return { file, entry, jobs };
}

function unsupportedFields(entry: object): string[] {
  // A framework's app, such as Hono's, has many fields of its own.
  const isPlain = Object.getPrototypeOf(entry) === Object.prototype;
  return Object.keys(entry).filter((name) =>
    isPlain ? name !== "fetch" && name !== "scheduled" : name === "websocket",
  );
}
