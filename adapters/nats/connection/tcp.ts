/**
 * Dials `nats://` and `tls://` addresses, and explains their failures. Workers do not bundle this file.
 *
 * @module
 */
import { type ConnectFailure, closedAtLogin, type FailedDial, NatsConnectError } from "./dial_failure.ts";
import type { Transport } from "./library.ts";
import { TcpSocket, type TcpTarget } from "./tcp_socket.ts";

const DEFAULT_PORT = 4222;

/** Returns the transport, or undefined if the runtime lacks Node's modules. */
export function tcpTransport(): Transport | undefined {
  if (globalThis.process?.getBuiltinModule === undefined) return undefined;
  return { open: (url, given) => new TcpSocket(tcpTarget(url, given)) as unknown as WebSocket, explain };
}

/** @param given the user's own addresses. */
export function tcpTarget(url: string, given: readonly string[]): TcpTarget {
  const { protocol, port } = new URL(url);
  const { isIP } = globalThis.process.getBuiltinModule("node:net");
  // A cluster usually reports IP addresses, while its certificates have the name that the user gave.
  const hosts = (given.includes(url) ? [url] : [url, ...given]).map(hostOf);
  return {
    host: hostOf(url),
    port: Number(port || DEFAULT_PORT),
    needsTls: protocol === "tls:",
    servername: hosts.find((host) => isIP(host) === 0),
  };
}

/** Returns the host, without the brackets of an IPv6 address. */
function hostOf(url: string): string {
  return new URL(url).hostname.replace(/^\[|\]$/g, "");
}

const FIX = "Use the server's client port, or ws:// for the port of its websocket {} block";

/** The codes of the runtimes and of {@linkcode TcpSocket}, and what they mean. The first match counts. */
const HINTS: readonly (readonly [RegExp, ConnectFailure, why: string])[] = [
  [/ENOTFOUND|EAI_AGAIN/, "unknownHost", "the host's name is unknown (DNS). Check its spelling"],
  [/ECONNREFUSED/, "refused", "nobody listens on the port. Check that the server is up"],
  [/NotCapable|EPERM|EACCES/, "unopened", "this process may not connect to it. On Deno, pass --allow-net"],
  [/NOT_NATS/, "notNats", `the port does not speak NATS. ${FIX}`],
  [/ONLY_PLAIN/, "tls", "the server has no TLS. Give it a tls {} block, or use nats://"],
  [/ALTNAME/, "tls", "the server's certificate is for another host. Use a name that it lists"],
  [/CERT_HAS_EXPIRED/, "tls", "the server's certificate has expired. Renew it"],
  [
    /SELF_SIGNED|UNABLE_TO_|CERT_/,
    "tls",
    "the server's certificate is not trusted. For a private authority, set NODE_EXTRA_CA_CERTS, or DENO_CERT on Deno",
  ],
  [
    /\bTLS /,
    "tls",
    "the TLS connection failed. Check that the server is below max_connections, and asks for no client certificate",
  ],
];

function explain({ code, opened, greeted, hint, timeoutMs }: FailedDial): NatsConnectError {
  const known = HINTS.find(([words]) => words.test(hint));
  if (known !== undefined) return new NatsConnectError(known[1], known[2]);
  if (code === "TIMEOUT") {
    const fix = opened ? `. ${FIX}. If the server has handshake_first, set that to "auto"` : "";
    return new NatsConnectError("timeout", `no nats-server responded within ${timeoutMs} ms${fix}`);
  }
  if (greeted) return closedAtLogin();
  return opened
    ? new NatsConnectError("lost", `the connection was closed without a response. ${FIX}`)
    : new NatsConnectError("unopened", "the host cannot be reached");
}
