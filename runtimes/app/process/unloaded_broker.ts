/**
 * Notices a broker in a `.env` file that this process has not loaded. The commands load these files, so they
 * would never see the process's jobs.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { DEFAULT_BROKER } from "../../brokers/spec.ts";
import { isPermitted } from "./detect.ts";

/** The files that the commands load. The first one that sets a variable counts. */
const FILES: readonly string[] = [".env.local", ".env"];
const VARIABLES: readonly string[] = ["EDDY_BROKER", "UPSTASH_REDIS_REST_URL"];

/** Returns a warning if the files name another broker than the variables. It never shows a URL. */
export function unloadedBrokerWarning(): string | undefined {
  const used = VARIABLES.find((variable) => process.env[variable]);
  if (used !== undefined) {
    const local = valueIn(".env.local", used);
    const isOverridden = local !== undefined && local !== process.env[used];
    return isOverridden && valueIn(".env", used) === process.env[used]
      ? warning("the broker in .env", ".env.local", used)
      : undefined;
  }
  // A variable that is set, even to nothing, overrides the files in the commands too.
  for (const variable of VARIABLES.filter((one) => process.env[one] === undefined)) {
    const file = FILES.find((one) => valueIn(one, variable) !== undefined);
    const url = file && valueIn(file, variable);
    if (url === DEFAULT_BROKER) return undefined;
    if (url) return warning(DEFAULT_BROKER, file, variable);
  }
  return undefined;
}

function warning(broker: string, file: string, variable: string): string {
  return `Using ${broker}, although ${file} sets ${variable}. The eddy commands load that file, so they will not see these jobs. Load it here too, for example with --env-file=${file}`;
}

/** Returns a variable's last value in a file. Undefined if it has none, or if the file cannot be read. */
function valueIn(path: string, variable: string): string | undefined {
  if (!isPermitted({ name: "read", path })) return undefined;
  const line = new RegExp(`^[^\\w#]*(?:export +)?${variable}[ \t]*=[ \t"'\`]*([^\\s"'\`#]*)`, "gm");
  try {
    // Windows PowerShell writes UTF-16, in which every other byte is zero.
    return [...readFileSync(path, "utf8").replaceAll("\0", "").matchAll(line)].at(-1)?.[1];
  } catch {
    return undefined;
  }
}
