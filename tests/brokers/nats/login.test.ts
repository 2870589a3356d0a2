/** Tests logins that sign the server's nonce. */
import { afterAll, afterEach, expect, mock, spyOn, test } from "bun:test";
import * as library from "nats.ws";
import { BaseNatsBroker } from "../../../adapters/nats/broker.ts";
import { signNonce } from "../../../adapters/nats/connection/nkey_signature.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { startNats } from "../../support/nats_server.ts";

function newUser() {
  const pair = library.nkeys.createUser();
  const seed = new TextDecoder().decode(pair.getSeed());
  // Without an operator, the server checks only the seed's signature.
  const credentials = `-----BEGIN NATS USER JWT-----\neyJ0eXAiOiJKV1QifQ.e30.c2ln\n------END NATS USER JWT------\n\n-----BEGIN USER NKEY SEED-----\n${seed}\n------END USER NKEY SEED------`;
  return { seed, credentials, nkey: pair.getPublicKey() };
}

const [ada, bob, stranger] = [newUser(), newUser(), newUser()];
const USERS = `authorization { users: [ { nkey: "${ada.nkey}" }, { nkey: "${bob.nkey}" } ] }`;
const nats = await startNats({ config: USERS });
afterAll(() => nats.stop());
afterEach(() => mock.restore());

const queuesOf = (broker, ms = 20_000) =>
  broker
    .queues(ms)
    .catch(String)
    .finally(() => broker.close());

test("the runtime's signature and public key are the library's", async () => {
  for (const { seed } of Array.from({ length: 10 }, newUser)) {
    const byLibrary = library.nkeyAuthenticator(new TextEncoder().encode(seed));
    expect(await signNonce(seed, "n-o_nce"), seed).toEqual(byLibrary("n-o_nce"));
  }
});

test("brokers log in side by side, each as its own user, and the library signs nothing", async () => {
  const sign = mock();
  const logins = [{ credentials: ada.credentials }, { nkeySeed: bob.seed }, { nkeySeed: stranger.seed }];
  const brokers = logins.map(
    (login) => new BaseNatsBroker({ ...library, nkeyAuthenticator: () => sign }, { url: nats.url, ...login }),
  );
  expect(await Promise.all(brokers.map((broker) => queuesOf(broker)))).toEqual([
    [],
    [],
    expect.stringContaining("refused the credentials"),
  ]);
  expect(sign).not.toHaveBeenCalled();
});

test("the library signs where the runtime has no Ed25519", async () => {
  spyOn(crypto.subtle, "importKey").mockRejectedValue(new Error("Unrecognized algorithm"));
  expect(await queuesOf(new NatsBroker({ url: nats.url, credentials: ada.credentials }))).toEqual([]);
});

test("a refusal that arrives before the signature is made is reported", async () => {
  const full = await startNats({ config: `${USERS}\nmax_connections: 1` });
  const first = new NatsBroker({ url: full.url, nkeySeed: ada.seed });
  try {
    await first.queues(20_000);
    const sign = crypto.subtle.sign.bind(crypto.subtle);
    spyOn(crypto.subtle, "sign").mockImplementation((...args) => Bun.sleep(50).then(() => sign(...args)));
    const second = new NatsBroker({ url: full.url, nkeySeed: bob.seed });
    expect(await queuesOf(second, 2_000)).toContain("raise max_connections");
  } finally {
    await first.close();
    await full.stop();
  }
});
