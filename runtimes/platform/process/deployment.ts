/**
 * Finds out which host a process is on, and whether it is in production.
 *
 * @module
 */
import process from "node:process";
import { isLoopbackHost } from "../../../src/util/loopback.ts";

/** The key of a command's address. It is on `globalThis`, because the app may have its own copy of Eddy. */
const LISTENS_ON = Symbol.for("eddy.listens-on");

interface Globals {
  readonly Deno?: { readonly permissions?: { querySync?(asked: object): { readonly state: string } } };
  readonly EdgeRuntime?: unknown;
  [LISTENS_ON]?: string | undefined;
}

const globals = globalThis as Globals;

interface KnownHost {
  readonly name: string;
  /** The host sets at least one of these. */
  readonly variables: readonly string[];
  /** True if the host offers a disk that outlasts a deploy. */
  readonly hasDisks?: boolean;
}

const HOSTS: readonly KnownHost[] = [
  { name: "Vercel", variables: ["VERCEL_REGION"] },
  { name: "AWS Lambda or Netlify", variables: ["AWS_LAMBDA_FUNCTION_NAME"] },
  { name: "Cloud Run", variables: ["K_SERVICE", "CLOUD_RUN_JOB"] },
  { name: "Deno Deploy", variables: ["DENO_DEPLOYMENT_ID", "DENO_DEPLOY"] },
  { name: "Heroku", variables: ["DYNO"] },
  { name: "Railway", variables: ["RAILWAY_ENVIRONMENT_NAME", "RAILWAY_ENVIRONMENT"], hasDisks: true },
  { name: "Fly.io", variables: ["FLY_APP_NAME"], hasDisks: true },
  { name: "Render", variables: ["RENDER"], hasDisks: true },
];

/** Returns the host of this process. Undefined on other machines, and in a host's development server. */
export function knownHost(): KnownHost | undefined {
  if (isOnSupabase()) return { name: "Supabase", variables: [] };
  if (hostVariable("VERCEL_REGION") === "dev1" || hostVariable("NETLIFY_DEV")) return undefined;
  return HOSTS.find(({ variables }) => variables.some(hostVariable));
}

export function isOnSupabase(): boolean {
  return Boolean(globals.Deno && globals.EdgeRuntime);
}

/** Records the host of the address that a command serves HTTP on. */
export function listensOn(host: string | undefined): void {
  globals[LISTENS_ON] = host;
}

/** Returns why this process counts as production. Undefined if nothing says so. */
export function productionSign(): string | undefined {
  if (hostVariable("NODE_ENV") === "production") return "NODE_ENV is production";
  const host = knownHost();
  if (host !== undefined) return `this process runs on ${host.name}`;
  return isLoopbackHost(globals[LISTENS_ON] ?? "localhost") ? undefined : "--http is a public address";
}

/** Returns a variable that a host sets. Undefined if Deno would refuse to read it, or ask first. */
export function hostVariable(variable: string): string | undefined {
  return (isPermitted({ name: "env", variable }) && process.env[variable]) || undefined;
}

/** False if Deno would refuse this permission, or ask for it. */
export function isPermitted(permission: object): boolean {
  return (globals.Deno?.permissions?.querySync?.(permission).state ?? "granted") === "granted";
}
