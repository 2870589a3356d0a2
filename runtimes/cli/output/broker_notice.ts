/**
 * Tells users which broker a command has chosen for them.
 *
 * @module
 */
import { existsSync } from "node:fs";
import { type BrokerSpec, describeBroker } from "../../brokers/spec.ts";
import { inCheckout } from "../checkout.ts";
import type { Context } from "../command.ts";
import { brokerOfWorker } from "../process/load_worker.ts";
import { printable } from "./printable.ts";

const WRANGLER_FILES = ["wrangler.jsonc", "wrangler.json", "wrangler.toml"];

/**
 * Names the broker on standard error, unless a flag did. Cron mails all output, so without a terminal it is
 * only named if the choice may be a surprise.
 */
export function announceBroker(
  context: Context,
  flags: { readonly broker: string | undefined; readonly json: boolean },
  spec: BrokerSpec,
): void {
  if (flags.broker !== undefined) return;
  const { io, env, envFiles } = context;
  const line = printable(`Broker: ${describeBroker(spec)}`);
  const named = brokerOfWorker(context) || env.EDDY_BROKER || env.UPSTASH_REDIS_REST_URL;
  if (!named && spec.kind === "sqlite" && isWorkerProject(context)) {
    io.err(`${line}, a local file that your Cloudflare Worker never reads.`);
    io.err("To reach the Worker, pass its address, such as --url http://localhost:8787 --env-file .dev.vars");
    return;
  }
  const isFromFile = named && envFiles?.variables.some((name) => env[name] === named);
  if (!flags.json && (io.showsProgress || isFromFile)) io.err(line);
}

function isWorkerProject({ shell: { permits } }: Context): boolean {
  return (
    !inCheckout() && WRANGLER_FILES.some((file) => permits?.("read", file) !== false && existsSync(file))
  );
}
