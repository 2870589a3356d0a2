// needs: nats, linux
/** `nats://` and `tls://` against real servers, on each runtime. */
import { afterAll, expect, test } from "bun:test";
import { $ } from "bun";
import { startNats } from "../support/nats_server.ts";
import { scratch } from "../surfaces/cli/process.ts";
import { DENO } from "./deno/process.ts";
import { cleanEnv } from "./inside/process.ts";
import { NODE } from "./node/process.ts";

const stack = new AsyncDisposableStack();
afterAll(() => stack.disposeAsync());
const folder = stack.use(await scratch());
const CREATE = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes".split(" ");
for (const ca of ["ours", "other"])
  await $`${CREATE} -subj /CN=${ca} -keyout ${ca}.key -out ${ca}.pem`.cwd(folder.path).quiet();

async function serve(lines = "") {
  const config = `authorization { token: hush }\n${lines}`;
  return stack.adopt(await startNats({ config }), (one) => one.stop()).port;
}

async function tls(ca: string, name: string, more = "") {
  const file = folder.file(crypto.randomUUID());
  const leaf = `-subj /CN=leaf -addext subjectAltName=${name} -addext basicConstraints=CA:FALSE`.split(" ");
  await $`${CREATE} ${leaf} -CA ${ca}.pem -CAkey ${ca}.key -keyout ${file}.key -out ${file}.pem`
    .cwd(folder.path)
    .quiet();
  return `tls { cert_file: "${file}.pem", key_file: "${file}.key", timeout: 30\n${more} }`;
}

const [plain, named, optional, stranger, mutual] = await Promise.all([
  serve(),
  serve(await tls("ours", "DNS:localhost")),
  serve(`${await tls("ours", "IP:127.0.0.1", 'handshake_first: "auto"')}\nallow_non_tls: true`),
  serve(await tls("other", "IP:127.0.0.1")),
  serve(await tls("ours", "IP:127.0.0.1", "verify: true")),
]);

const OUTCOMES = {
  [`nats://127.0.0.1:${plain}`]: /^ran$/,
  [`tls://localhost:${named}`]: /^ran$/,
  [`nats://localhost:${named}`]: /^ran$/,
  [`tls://127.0.0.1:${optional}`]: /^ran$/,
  [`tls://127.0.0.1:${plain}`]: /the server has no TLS/,
  [`tls://127.0.0.1:${named}`]: /certificate is for another host/,
  [`tls://localhost:${optional}`]: /certificate is for another host/,
  [`tls://127.0.0.1:${stranger}`]: /certificate is not trusted/,
  [`nats://127.0.0.1:${stranger}`]: /certificate is not trusted/,
  [`tls://127.0.0.1:${mutual}`]: /asks for no client certificate/,
};

test.each([
  ["Bun", [process.execPath], "NODE_EXTRA_CA_CERTS"],
  ["Node", [NODE], "NODE_EXTRA_CA_CERTS"],
  ["Deno", [DENO, "run", "--no-prompt", "--allow-net=localhost,127.0.0.1", "--allow-env"], "DENO_CERT"],
])("%s runs jobs over TCP and TLS, and refuses wrong certificates", async (_, runtime, authority) => {
  const output = await $`${runtime} ${import.meta.dir}/nats_tls_program.ts ${Object.keys(OUTCOMES)}`
    .env(cleanEnv({ [authority]: folder.file("ours.pem"), EDDY_BROKER_TOKEN: "hush" }))
    .text();
  expect(output.trim().split("\n")).toEqual(Object.values(OUTCOMES).map((one) => expect.stringMatching(one)));
});
