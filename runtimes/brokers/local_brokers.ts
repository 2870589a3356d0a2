/**
 * Refuses a file or the memory as the broker where that would lose jobs.
 *
 * @module
 */
import { existsSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import process from "node:process";
import { InvalidOptionError } from "../../src/errors.ts";
import { hostVariable, isPermitted, knownHost, productionSign } from "../platform/process/deployment.ts";
import { type BrokerSpec, DEFAULT_BROKER, describeBroker } from "./spec.ts";

/** The files that the commands load. The first one that sets a variable counts. */
const ENV_FILES: readonly string[] = [".env.local", ".env"];
const BROKER_VARIABLES: readonly string[] = ["EDDY_BROKER", "UPSTASH_REDIS_REST_URL"];
const LOGIN_VARIABLES: readonly string[] = [
  "EDDY_BROKER_TOKEN",
  "EDDY_BROKER_NKEY_SEED",
  "EDDY_NATS_CREDS",
  "EDDY_NATS_USER",
  "EDDY_NATS_PASSWORD",
  "UPSTASH_REDIS_REST_TOKEN",
];

/** @throws {InvalidOptionError} if the broker is local, and the host discards the files of its instances. */
export function assertHostKeepsJobs(spec: BrokerSpec): void {
  const host = spec.kind === "sqlite" || spec.kind === "memory" ? knownHost() : undefined;
  if (host === undefined || host.hasDisks) return;
  const why = `Cannot keep jobs in ${describeBroker(spec)} on ${host.name}: they are lost with the instance`;
  throw new InvalidOptionError(
    `${why}. Set EDDY_BROKER, or the option broker, to the URL of Postgres, Redis or NATS`,
  );
}

/**
 * Call before opening the default SQLite file, which is only for development.
 *
 * @throws {InvalidOptionError} at any sign that the jobs belong elsewhere. The message shows no URL or login.
 */
export function assertDefaultFileFits(file: string): void {
  const sign = unloadedBroker() ?? productionSign() ?? unusedLogin();
  if (sign === undefined) return;
  const path = isPermitted({ name: "read", path: "." }) && existsSync(file) ? resolve(file) : undefined;
  const onDisk =
    path === undefined
      ? "On a disk that outlasts a deploy, you can set EDDY_BROKER=sqlite:FILE"
      : `To keep the existing file and its jobs, set EDDY_BROKER=sqlite:${path}`;
  throw new InvalidOptionError(
    `No broker is named, and the default file ${file} is only for development, but ${sign}. ` +
      `Set EDDY_BROKER to the URL of Postgres, Redis or NATS. ${onDisk}`,
  );
}

function unusedLogin(): string | undefined {
  const variable = LOGIN_VARIABLES.find(hostVariable);
  return variable && `${variable} has a broker's login`;
}

/** Finds a broker in a `.env` file that was not loaded. The commands would look for the jobs there. */
function unloadedBroker(): string | undefined {
  // A variable that is set, even to nothing, overrides the files in the commands too.
  for (const variable of BROKER_VARIABLES.filter((one) => process.env[one] === undefined)) {
    const file = ENV_FILES.find((one) => valueIn(one, variable) !== undefined);
    const url = file && valueIn(file, variable);
    if (url === DEFAULT_BROKER) return undefined;
    if (url) return `${file} sets ${variable} and was not loaded (load it with --env-file=${file})`;
  }
  return undefined;
}

/** Returns a variable's last value in a file. Undefined if it has none, or if the file cannot be read. */
function valueIn(path: string, variable: string): string | undefined {
  if (!isPermitted({ name: "read", path })) return undefined;
  const line = new RegExp(`^[^\\w#]*(?:export +)?${variable}[ \t]*=[ \t"'\`]*([^\\s"'\`#]*)`, "gm");
  try {
    return [...readFileSync(path, "utf8").matchAll(line)].at(-1)?.[1];
  } catch {
    return undefined;
  }
}
