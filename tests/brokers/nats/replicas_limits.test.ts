/** The replicas and sizes of new streams in the accounts of a hosted cluster. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { jwtAuthenticator, nkeys } from "nats.ws";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { queue } from "../../../runtimes/app/mod.ts";
import { examine } from "../../core/producer/doctor/examine.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { jwt, UNLIMITED } from "../../support/nats_jwt.ts";
import { Operator } from "../../support/nats_tap.ts";
import { until } from "../../support/until.ts";
import { appOn } from "./keys/apps.ts";

setDefaultTimeout(120_000);

const MB = 1_000_000;
const tier = (disk_storage, streams) => ({ disk_storage, streams, consumer: -1, max_bytes_required: true });
const PLANS = {
  unlimited: { disk_storage: -1, streams: -1, consumer: -1 },
  onlyOne: { tiered_limits: { R1: tier(60 * MB, 10) } },
  emptyTier: { tiered_limits: { R1: tier(60 * MB, 10), R3: tier(0, 0) } },
  bothTiers: { tiered_limits: { R1: tier(60 * MB, 10), R3: tier(12 * MB, 6) } },
  flat: tier(60 * MB, 10),
  tight: tier(60 * MB, 10),
};
const [signer, system] = [nkeys.createOperator(), nkeys.createAccount()];
const accounts = Object.fromEntries(Object.keys(PLANS).map((plan) => [plan, nkeys.createAccount()]));
const tokenOf = (plan, user) => jwt(accounts[plan], user, { type: "user", ...UNLIMITED, bearer_token: true });

const stack = new AsyncDisposableStack();
let urls: string[];
beforeAll(async () => {
  const preloaded = Object.entries(accounts).map(([plan, account]) => {
    const limits = { ...UNLIMITED, conn: -1, ...PLANS[plan] };
    return `${account.getPublicKey()}: "${jwt(signer, account, { type: "account", limits })}"`;
  });
  const config = `operator: "${jwt(signer, signer, { type: "operator" })}"
    system_account: ${system.getPublicKey()}
    default_sentinel: "${tokenOf("unlimited", nkeys.createUser())}"
    resolver: MEMORY
    resolver_preload {
      ${system.getPublicKey()}: "${jwt(signer, system, { type: "account" })}"
      ${preloaded.join("\n")}
    }`;
  urls = stack.adopt(await NatsCluster.start("newest", { config: Array(3).fill(config) }), (one) =>
    one.stop(),
  ).urls;
});
afterAll(() => stack.disposeAsync());

async function accountOf(plan) {
  const user = nkeys.createUser();
  const token = tokenOf(plan, user);
  const credentials = `-----BEGIN NATS USER JWT-----\n${token}\n------END NATS USER JWT------\n\n-----BEGIN USER NKEY SEED-----\n${Buffer.from(user.getSeed())}\n------END USER NKEY SEED------\n`;
  // A node loads an account when it first meets it, and meanwhile can say that it has no JetStream.
  const connecting = urls.map(async (url) => {
    const operator = await Operator.connect(url, { authenticator: jwtAuthenticator(token) });
    stack.defer(() => operator.close());
    await until("the account has JetStream", async () => (await operator.api("INFO")).error === undefined);
    return operator;
  });
  const [[url], [operator]] = [urls, await Promise.all(connecting)];
  return {
    connect: (more = {}) => stack.adopt(new NatsBroker({ url, credentials, ...more }), (one) => one.close()),
    streams: async () =>
      (await operator.api("STREAM.LIST")).streams.map(({ config }) => [
        config.num_replicas,
        config.max_bytes,
      ]),
  };
}

test.each([
  ["onlyOne", 1, 6 * MB, "3 of 10"],
  ["emptyTier", 1, 6 * MB, "3 of 10"],
  ["bothTiers", 3, 2 * MB, "3 of 6"],
  ["flat", 3, 2 * MB, "3 of 10"],
])("the plan %s gets %d replicas of %d bytes, and passes the doctor", async (plan, replicas, bytes, used) => {
  const { connect, streams } = await accountOf(plan);
  await appOn(connect()).enqueue(queue("mails"), 1, { id: "a" });
  expect(await streams()).toEqual(Array(3).fill([replicas, bytes]));
  const findings = await examine(connect(), { maxMs: 0 });
  expect(findings.find(({ check }) => check === "durability")).toMatchObject({ status: "ok" });
  expect(findings.find(({ check }) => check === "stream-limit").message).toContain(used);
});

test("too little storage for three replicas is refused, and one fits", async () => {
  const { connect, streams } = await accountOf("tight");
  const enqueue = (more) => appOn(connect({ maxBytes: 25 * MB, ...more })).enqueue(queue("mails"), 1);
  await expect(enqueue()).rejects.toThrow(/insufficient storage.*add \?replicas=1 to the URL/);
  expect(await streams()).toEqual([]);
  await enqueue({ replicas: 1 });
  expect(await streams()).toEqual(Array(2).fill([1, 25 * MB]));
});
