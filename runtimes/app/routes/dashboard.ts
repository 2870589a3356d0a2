/**
 * The dashboard and the HTTP API below a path of an app, behind the app's own login.
 *
 * @module
 */

import * as v from "valibot";
import { InvalidOptionError } from "../../../src/errors.ts";
import { shortTokenFault } from "../../../src/http/auth.ts";
import { partitionsApp, splitPath } from "../../../src/http/partitions.ts";
import { withoutFinalSlashes } from "../../../src/http/path.ts";
import { callable, options, validate } from "../../../src/util/validate.ts";
import type { Host, RouteHandler, Tokens } from "../host.ts";
import { apiToken } from "../options/options.ts";
import type { PartitionedHost } from "../partitions/host.ts";
import { hasBearer, refusal, reportingSettings } from "./guards.ts";

/**
 * `true` allows everything. `"read"` allows no changes, and hides the jobs' data. A response, such as a
 * redirect to your login, is sent as it is. Anything else is refused.
 */
export type Authorization = boolean | "read" | Response | null | undefined;

export interface DashboardOptions {
  /** The path of the page, as the handler sees it, such as `/admin/jobs`. Default `/`. */
  readonly basePath?: string;
  /** Decides on each request, usually by your session cookie. Without it, the page asks for the token. */
  readonly authorize?: (request: Request) => Authorization | Promise<Authorization>;
  /**
   * A Bearer token for full access. Without `authorize`, the default is `EDDY_HTTP_TOKEN` or `EDDY_TOKEN`.
   * With neither a token nor `authorize`, the route refuses everyone.
   */
  readonly token?: string | undefined;
}

const PATH = "a path that begins with one slash, such as /admin/jobs";
const DASHBOARD = options({
  basePath: v.optional(v.pipe(v.string(PATH), v.regex(/^\/(?!\/)[^?#*]*$/, PATH)), "/"),
  authorize: v.optional(callable()),
  token: v.optional(v.string("a text")),
});

/** Returns the HTTP API of one broker, with the dashboard's files. */
type ApiOf<Own> = (host: Own, tokens: Tokens) => RouteHandler;

export function dashboardRoute<Own extends Host>(
  host: Own | PartitionedHost<Own>,
  apiOf: ApiOf<Own>,
  given: DashboardOptions,
): RouteHandler {
  const { basePath, token } = validate(DASHBOARD, given, "for the dashboard");
  const base = new URL(basePath, "http://localhost").pathname.replace(/\/+$/, "");
  const { authorize } = given;
  const notFound = () =>
    refusal(404, "not-found", `There is nothing at this path. The basePath is ${basePath}`);
  /** The APIs, by whether the token is too short for production. On Workers, that can differ by request. */
  const apis = new Map<boolean, { readonly tokens: Tokens; readonly api: RouteHandler }>();
  const apiFor = (isShort: boolean) => {
    // With `authorize`, this route adds the token itself. A random one is the last choice, because the stream
    // tokens that it signs would fail on another instance.
    const lasting = isShort ? undefined : token || apiToken(host.env);
    const tokens = authorize
      ? { token: lasting ?? crypto.randomUUID(), readToken: crypto.randomUUID() }
      : configuredTokens(host, token);
    const created = { tokens, api: wholeApi(host, apiOf, tokens) };
    apis.set(isShort, created);
    return created;
  };

  return reportingSettings(async (request) => {
    const url = new URL(request.url);
    const { pathname } = url;
    if (!`${pathname}/`.startsWith(`${base}/`)) return notFound();
    // Without `authorize`, the API refuses a short token itself.
    const own = authorize && (token || apiToken(host.env));
    const fault = own && shortTokenFault("The token", own, () => host.platform().productionSign?.(request));
    const isShort = Boolean(fault);
    const { tokens, api } = apis.get(isShort) ?? apiFor(isShort);
    const headers = new Headers(request.headers);
    const [scope, path] = splitPath(pathname.slice(base.length));
    // A stream has a token of its own.
    if (authorize !== undefined && withoutFinalSlashes(path) !== "/v1/stream") {
      const hasToken = token && !isShort && (await hasBearer(request, token));
      const access = hasToken ? true : await accessOf(request, authorize);
      if (typeof access === "object") {
        const triesToken = token && /^Bearer /i.test(headers.get("authorization") ?? "");
        return fault && triesToken ? refusal(503, "not-configured", fault) : access;
      }
      headers.set("authorization", `Bearer ${access === true ? tokens.token : tokens.readToken}`);
    }

    const isPage = ["", "/", "/dashboard"].includes(path);
    url.pathname = scope + (isPage ? "/dashboard/" : path);
    const { method, body, signal } = request;
    const served = await api(
      new Request(url, { method, headers, body, signal, duplex: "half" } as RequestInit),
    );
    if (served.status === 404 && !path.startsWith("/v1/")) return notFound();
    const response = new Response(
      isPage ? withLinksFrom(pathname, path, await served.text()) : served.body,
      served,
    );
    // Otherwise a shared cache could show one user's response to others, since a cookie does not stop it.
    if (!response.headers.has("Cache-Control")) response.headers.set("Cache-Control", "no-store");
    return response;
  });
}

function wholeApi<Own extends Host>(
  host: Own | PartitionedHost<Own>,
  apiOf: ApiOf<Own>,
  tokens: Tokens,
): RouteHandler {
  if (!("hosts" in host)) return apiOf(host, tokens);
  const { list, verify, hosts } = host;
  const apps = new Map([...hosts].map(([name, own]) => [name, apiOf(own, tokens)]));
  return partitionsApp({ list, verify, appOf: (name) => apps.get(name) as RouteHandler });
}

function configuredTokens({ env }: Host, given: string | undefined): Tokens {
  const token = given || apiToken(env);
  if (!token)
    throw new InvalidOptionError("The dashboard and the API are closed. Set EDDY_TOKEN, or pass authorize");
  const readToken = env.EDDY_HTTP_READ_TOKEN;
  return readToken ? { token, readToken } : { token };
}

/** Returns the caller's access, or the response that refuses it. */
async function accessOf(
  request: Request,
  authorize: NonNullable<DashboardOptions["authorize"]>,
): Promise<true | "read" | Response> {
  if (!["GET", "HEAD"].includes(request.method) && isCrossOrigin(request)) {
    const fix = "Behind a proxy, set X-Forwarded-Host to the host and port in the browser's address";
    return refusal(403, "other-origin", `Web pages of other origins may not change jobs. ${fix}`);
  }
  const access = await authorize(request);
  if (access === true || access === "read" || access instanceof Response) return access;
  if (access) return refusal(403, "forbidden", 'To let you in, authorize has to return true or "read"');
  // With 401, the page would ask for a token.
  return refusal(403, "forbidden", "You may not see these jobs. Sign in to the app first");
}

/** True if a browser sent the request for a page of another origin. It would add the user's cookies. */
function isCrossOrigin({ headers, url }: Request): boolean {
  const site = headers.get("sec-fetch-site");
  if (site !== null) return site !== "same-origin";
  // Browsers send that header only over HTTPS and to localhost.
  const origin = headers.get("origin");
  if (origin === null) return false;
  if (!URL.canParse(origin)) return true;
  const { protocol, host } = new URL(origin);
  const hosts = headers.get("x-forwarded-host") ?? headers.get("host") ?? new URL(url).host;
  // Each proxy appends a host, so the first is the browser's. Parsing drops a default port.
  const own = `${protocol}//${hosts.split(",")[0]?.trim()}`;
  return !URL.canParse(own) || new URL(own).host !== host;
}

/**
 * Points the page's links at its files in `dashboard/`. They stay relative, because a proxy or a framework
 * may have removed the start of the path.
 */
function withLinksFrom(pathname: string, pathInApi: string, page: string): string {
  const folder = pathInApi === "" ? `.${pathname.slice(pathname.lastIndexOf("/"))}/dashboard/` : "dashboard/";
  return page.replace(/ (?:href|src)="/g, (attribute) => attribute + folder);
}
