/**
 * Gives jobs Vercel's OIDC token. Vercel supplies it as a header of each request, and jobs see no request.
 * Its SDKs then read the variable `VERCEL_OIDC_TOKEN`. The token names the project, and no tenant.
 *
 * @module
 */
import process from "node:process";

interface Globals {
  readonly [context: symbol]:
    | { get?(): { readonly headers?: Readonly<Record<string, string | undefined>> } | undefined }
    | undefined;
}

const REQUEST = Symbol.for("@vercel/request-context");

/** Returns the token of the current request, if it is one of Vercel's. */
export function vercelToken(): string | undefined {
  return (globalThis as unknown as Globals)[REQUEST]?.get?.()?.headers?.["x-vercel-oidc-token"];
}

/** Tokens expire, so call this in every request that uses Eddy. */
export function shareVercelToken(): void {
  const token = vercelToken();
  if (token) process.env.VERCEL_OIDC_TOKEN = token;
}
