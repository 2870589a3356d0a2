/**
 * The addresses of NATS servers.
 *
 * @module
 */

export function isTcpUrl(url: string): boolean {
  return /^(nats|tls):/.test(url);
}

/** True for a WebSocket's address, and for a TCP address with nothing after its host and port. */
export function isNatsUrl(text: unknown): boolean {
  const form = /^wss?:|^(nats|tls):\/\/[^/?,]+\/?$/;
  return typeof text === "string" && URL.canParse(text) && form.test(new URL(text).href);
}

/** Returns the scheme, host and port. The rest can contain a token. `URL.origin` is "null" for `nats://`. */
export function natsOrigin(url: string | URL): string {
  const { protocol, host } = new URL(url);
  return `${protocol}//${host}`;
}

/** Returns an address in its normal form, so that two can be compared. */
export function tidyUrl(url: string): string {
  const { href, search } = new URL(url);
  return search === "" ? href.replace(/\/$/, "") : href;
}

/** The cure for an address with `?domain=`. Eddy would store its jobs in another JetStream than it names. */
export const NO_DOMAIN: string =
  "Remove it, and connect to a server of that domain, or set default_js_domain on your leaf node";
