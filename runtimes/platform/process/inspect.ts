/**
 * The doctor's checks of a process: the runtime's version, unhandled rejections and the host's token.
 *
 * @module
 */
import process from "node:process";
import { type Finding, failed, ok, warning } from "../../../src/diagnostics.ts";
import type { Platform } from "../../../src/platform.ts";
import { sleep } from "../../../src/util/async.ts";
import { onlyListenersHear } from "./contain_rejections.ts";
import { vercelToken } from "./vercel_token.ts";

/** The oldest supported version of each runtime. */
export const OLDEST_VERSIONS = { Bun: "1.3.14", Deno: "2.1.4", Node: "26.0.0" } as const;

/** An idle Bun reports a rejection only after its next timer, however long. So one wait is not enough. */
const MAX_POLLS = 50;

export async function inspectProcess(platform: Platform): Promise<Finding[]> {
  return [checkVersion(), await checkRejections(platform), ...(await checkToken(platform))];
}

function checkVersion(): Finding {
  const { bun, node } = process.versions;
  const deno = (globalThis as { Deno?: { version?: { deno?: string } } }).Deno?.version?.deno;
  const name = bun ? "Bun" : deno ? "Deno" : "Node";
  // Supabase names its own version first, and Deno's last.
  const version = (bun ?? deno ?? node).match(/\d+\.\d+\.\d+/g)?.at(-1) ?? "";
  const oldest = OLDEST_VERSIONS[name];
  return version.localeCompare(oldest, "en", { numeric: true }) >= 0
    ? ok("runtime", `The app runs on ${name} ${version}`)
    : warning("runtime", `Eddy is not tested on ${name} ${version}`, `Use ${name} ${oldest} or later`);
}

async function checkRejections(platform: Platform): Promise<Finding> {
  const { containRejections, name } = platform;
  const fix = "Add .catch(() => {}) to each promise that a workflow awaits only later";
  const danger = "A step that fails before its workflow awaits it can end the process";
  const isStrict = name === "node" && /--unhandled-rejections[= ]strict/.test(process.env.NODE_OPTIONS ?? "");
  if (isStrict || !onlyListenersHear()) return warning("rejections", danger, fix);

  const marker = new Error("A test by eddy doctor");
  let isContained = false;
  // If the marker escapes, this keeps it from ending the process. The app's own rejections still do.
  const guard = (reason: unknown): void => {
    if (reason !== marker && process.listenerCount("unhandledRejection") === 1) throw reason;
  };
  process.on("unhandledRejection", guard);
  await containRejections?.(
    () => void Promise.reject(marker),
    (reason) => (isContained ||= reason === marker),
  );
  for (let polls = 0; polls < MAX_POLLS && !isContained; polls++) await sleep(platform, 1);
  process.off("unhandledRejection", guard);
  return isContained
    ? ok("rejections", "A failed step does not end the process")
    : failed("rejections", danger, fix);
}

async function checkToken({ emptyContext }: Platform): Promise<Finding[]> {
  const token = vercelToken();
  if (!token || emptyContext === undefined) return [];
  const inJob = await (await emptyContext())(() => vercelToken() ?? process.env.VERCEL_OIDC_TOKEN);
  return [
    inJob
      ? ok("token", "Jobs get Vercel's OIDC token")
      : failed("token", "Jobs do not get Vercel's OIDC token", "Give Vercel's SDKs an API key"),
  ];
}
