/**
 * Runs the doctor in a deployed Worker or server, through its HTTP API.
 *
 * @module
 */
import * as v from "valibot";
import type { Finding } from "../../src/diagnostics.ts";
import { FINDING_STATUSES, failed } from "../../src/diagnostics.ts";
import { type DoctorReport, sumOfCleanUps } from "../../src/doctor/doctor.ts";
import { isToken } from "../../src/http/auth.ts";
import type { Context } from "./command.ts";
import { UsageError } from "./input/flags.ts";
import { PartitionNeeded } from "./partitions/choice.ts";
import { LOGIN_ADVICE, mayBeLogin, urlIn } from "./store/api.ts";

/** The findings about a broker. The broker is null if the API did not name it. */
export interface Diagnosis {
  /** The broker or the API, without credentials. */
  readonly target: string;
  readonly broker: string | null;
  readonly findings: readonly Finding[];
}

const TIMEOUT_MS = 120_000;

const REPORT = v.object({
  broker: v.string(),
  findings: v.array(
    v.object({
      check: v.string(),
      status: v.picklist(FINDING_STATUSES),
      message: v.string(),
      fix: v.optional(v.string()),
    }),
  ),
  cursor: v.optional(v.number()),
});
const PARTITIONED = v.object({ code: v.literal("partition-required"), partitions: v.array(v.string()) });
const NOT_CONFIGURED = v.object({ code: v.literal("not-configured"), error: v.string() });

/**
 * Returns the findings of the API at an address. If the API cannot be used, that is a finding too.
 *
 * @throws {UsageError} if the address or the token is malformed.
 */
export async function remoteDoctor(
  address: string,
  { env, platform, partition }: Context,
  onProgress: (findings: readonly Finding[]) => void,
): Promise<Diagnosis> {
  const url = routeOf(address, partition);
  const token = env.EDDY_HTTP_TOKEN || env.EDDY_TOKEN;
  if (token && !isToken(token))
    throw new UsageError("Invalid EDDY_HTTP_TOKEN or EDDY_TOKEN: expected printable ASCII without spaces");
  const ask = (cursor: number | undefined): Promise<DoctorReport | Finding> =>
    platform
      .fetch(url, {
        method: "POST",
        headers: {
          "content-type": "application/json",
          "eddy-progress": "true",
          ...(token && { authorization: `Bearer ${token}` }),
        },
        body: JSON.stringify({ cursor }),
        // The token is meant for this address only.
        redirect: "manual",
        signal: AbortSignal.timeout(TIMEOUT_MS),
      })
      .then(read, () => failed("api", "The API did not respond", "Check --url, and that the app is running"));

  const findings: Finding[] = [];
  let last: DoctorReport | undefined;
  do {
    onProgress(findings);
    const reply = await ask(last?.cursor);
    if ("check" in reply) {
      findings.push(reply);
      break;
    }
    findings.push(...reply.findings);
    last = reply;
  } while (last.cursor !== undefined);
  return { target: url.origin, broker: last?.broker ?? null, findings: withOneCleanUp(findings) };
}

/** Each response reports its own clean-up. Returns the findings with the sum of those, in place of the last. */
function withOneCleanUp(findings: readonly Finding[]): Finding[] {
  const cleanUps = findings.filter(({ check }) => check === "clean-up");
  return findings.flatMap((one) => {
    if (one === cleanUps.at(-1)) return sumOfCleanUps(cleanUps);
    return cleanUps.includes(one) ? [] : [one];
  });
}

function routeOf(address: string, partition: Context["partition"]): URL {
  if (!/^https?:\/\//i.test(address) || !URL.canParse(address))
    throw new UsageError("Invalid --url: expected the address of the HTTP API, such as https://HOST");
  const url = new URL(address);
  if (url.username !== "" || url.password !== "")
    throw new UsageError("Invalid --url: it contains credentials. Put the token into EDDY_TOKEN");
  url.pathname = `${urlIn(partition, url).pathname.replace(/\/+$/, "")}/v1/doctor`;
  return url;
}

/** Returns the report, or why there is none. Other responses are not shown: they may echo the token. */
async function read(response: Response): Promise<DoctorReport | Finding> {
  const body: unknown = await response.json().catch(() => undefined);
  if (response.ok && v.is(REPORT, body)) return body;
  if (v.is(PARTITIONED, body)) throw new PartitionNeeded(body.partitions);
  if (v.is(NOT_CONFIGURED, body)) return failed("api", body.error);
  const { status } = response;
  const advice = mayBeLogin(status, Object(body)) ? `. ${LOGIN_ADVICE}` : "";
  return failed("api", `The API responded with ${status} and no report`, fixFor(status) + advice);
}

function fixFor(status: number): string {
  if (status === 401 || status === 403)
    return "The token is missing or wrong. Set EDDY_HTTP_TOKEN or EDDY_TOKEN to the API's token for full access";
  if (status >= 300 && status < 400) return "Set --url to the address that it redirects to, if you trust it";
  if (status >= 500 || status === 429) return "Look for the cause in the app's log";
  return "Set --url to the address before /v1, and deploy this version of Eddy there, with a token";
}
