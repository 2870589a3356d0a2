/** Logins from variables, against a server with an operator, which checks each JWT. */
import { afterAll, afterEach, expect, test } from "bun:test";
import { nkeys } from "nats.ws";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { jwt, UNLIMITED } from "../../support/nats_jwt.ts";
import { startNats } from "../../support/nats_server.ts";
import { scratch } from "../../surfaces/cli/process.ts";

const [operator, system, account] = [nkeys.createOperator(), nkeys.createAccount(), nkeys.createAccount()];
const seedOf = (user) => Buffer.from(user.getSeed()).toString();

function credentialsOf(user = nkeys.createUser(), exp?: number): string {
  const token = jwt(account, user, { type: "user", ...UNLIMITED }, exp);
  return `-----BEGIN NATS USER JWT-----\n${token}\n------END NATS USER JWT------\n\n-----BEGIN USER NKEY SEED-----\n${seedOf(user)}\n------END USER NKEY SEED------\n`;
}

function config(revocations = {}): string {
  const limits = { ...UNLIMITED, conn: -1, disk_storage: -1, streams: -1, consumer: -1 };
  return `operator: "${jwt(operator, operator, { type: "operator" })}"
    system_account: ${system.getPublicKey()}
    resolver: MEMORY
    resolver_preload {
      ${system.getPublicKey()}: "${jwt(operator, system, { type: "account" })}"
      ${account.getPublicKey()}: "${jwt(operator, account, { type: "account", limits, revocations })}"
    }`;
}

const server = await startNats({ config: config() });
const folder = await scratch();
afterAll(() => Promise.all([server.stop(), folder[Symbol.asyncDispose]()]));
let stack = new AsyncDisposableStack();
afterEach(() => stack.disposeAsync());

const mails = queue("mails");
const EXPIRED = credentialsOf(undefined, 1_700_000_000);
const file = folder.file("user.creds");

function appWith(variables: Record<string, string>, broker = server.url) {
  stack = new AsyncDisposableStack();
  Object.assign(process.env, variables);
  for (const name of Object.keys(variables)) stack.defer(() => void delete process.env[name]);
  return stack.adopt(createJobs({ broker }), (jobs) => jobs.close());
}

test.each(["url", "tcpUrl"])(
  "an expired JWT says so, and works once its file is renewed (%s)",
  async (url) => {
    await Bun.write(file, EXPIRED);
    const jobs = appWith({ EDDY_NATS_CREDS: file }, server[url]);
    await expect(jobs.enqueue(mails, 1)).rejects.toThrow(
      "EDDY_NATS_CREDS. Their JWT expired at 2023-11-14T22:13:20",
    );
    await Bun.write(file, credentialsOf());
    expect(await jobs.enqueue(mails, 2)).toHaveProperty("id");
  },
);

test("NatsBroker reports an expired JWT too", async () => {
  const broker = new NatsBroker({ url: server.url, credentials: EXPIRED });
  await expect(broker.queues(30_000).finally(() => broker.close())).rejects.toThrow("JWT expired at 2023");
});

test("each new connection reads the file, and keeps the last login if the file is half written", async () => {
  const [first, renewed] = [nkeys.createUser(), queue("renewed")];
  await Bun.write(file, credentialsOf(first));
  const jobs = appWith({ EDDY_NATS_CREDS: file });
  await jobs.enqueue(renewed, 1);
  for (const text of [credentialsOf(), "-----BEGIN"]) {
    await Bun.write(file, text);
    await server.reconfigure(config({ [first.getPublicKey()]: 2 }));
    await jobs.enqueue(renewed, 2);
  }
  expect(await jobs.counts(renewed)).toMatchObject({ ready: 3 });
});

const PASTED = {
  "spaces around each line": (text) => text.replaceAll("\n", " \t\r\n  "),
  "escaped line breaks": (text) => text.replaceAll("\n", "\\n"),
  "spaces for line breaks": (text) => text.replaceAll("\n", " "),
  "no line breaks": (text) => text.replaceAll("\n", ""),
  "no markers": (text) => text.replace(/^---.+/gm, ""),
  "a BOM and CRLF": (text) => `\ufeff${text.replaceAll("\n", "\r\n")}`,
  "quotes and escaped CRLF": (text) => JSON.stringify(text.replaceAll("\n", "\r\n")),
};

test.each(Object.keys(PASTED))("credentials may have %s, in the variable or in a file", async (how) => {
  const text = PASTED[how](credentialsOf());
  await Bun.write(file, text);
  for (const EDDY_NATS_CREDS of [text, file]) {
    expect(await appWith({ EDDY_NATS_CREDS }).enqueue(mails, 1)).toHaveProperty("id");
    await stack.disposeAsync();
  }
});

test("credentials with a damaged seed are refused, and not shown", async () => {
  const user = nkeys.createUser();
  const kept = seedOf(user).slice(0, -1);
  const EDDY_NATS_CREDS = credentialsOf(user).replaceAll("\n", "").replace(seedOf(user), kept);
  const refusal = await appWith({ EDDY_NATS_CREDS }).enqueue(mails, 1).catch(String);
  expect(refusal).toContain("Invalid EDDY_NATS_CREDS: the text has no JWT and intact seed");
  for (const secret of [kept, "eyJ"]) expect(refusal).not.toContain(secret);
});

test.each([
  { EDDY_BROKER_TOKEN: "hush" },
  { EDDY_NATS_USER: "ada", EDDY_NATS_PASSWORD: "hush" },
  { EDDY_BROKER_NKEY_SEED: seedOf(nkeys.createUser()) },
])("a refused login names its variables, and shows no value (%#)", async (variables) => {
  const refusal = await appWith(variables, server.tcpUrl).enqueue(mails, 1).catch(String);
  expect(refusal).toContain(`${server.tcpUrl}: the server refused ${Object.keys(variables).join(" and ")}.`);
  for (const value of Object.values(variables)) expect(refusal).not.toContain(value);
});
