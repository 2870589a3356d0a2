/** Tests commands with a real NATS server. */
import { expect, test } from "bun:test";
import { nkeys } from "nats.ws";
import { chooseBroker } from "../../../runtimes/brokers/spec.ts";
import { startNats } from "../../support/nats_server.ts";
import { Operator } from "../../support/nats_tap.ts";
import { eddy } from "./warm_process.ts";

test("a refused login is reported with its variables, but not their values", async () => {
  const [known, unknown] = [nkeys.createUser(), nkeys.createUser()];
  const seedOf = (user: typeof known) => new TextDecoder().decode(user.getSeed());
  const users = `{ user: "ada", password: "hush-1" }, { nkey: "${known.getPublicKey()}" }`;
  const server = await startNats({ config: `authorization { users: [ ${users} ] }` });
  try {
    const stats = (env: Record<string, string>) =>
      eddy(["stats", "emails"], { env: { EDDY_BROKER: server.url, ...env } });
    const cases: [Record<string, string>, string][] = [
      [
        {},
        "a connection without a login. Set EDDY_NATS_CREDS, or EDDY_BROKER_NKEY_SEED, or EDDY_NATS_USER and EDDY_NATS_PASSWORD, or EDDY_BROKER_TOKEN",
      ],
      [{ EDDY_NATS_USER: "ada" }, "EDDY_NATS_USER without a password. Set EDDY_NATS_PASSWORD"],
      [
        { EDDY_NATS_USER: "ada", EDDY_NATS_PASSWORD: "hush-2" },
        "EDDY_NATS_USER and EDDY_NATS_PASSWORD. Set them to a user that the server knows",
      ],
      [
        { EDDY_BROKER_TOKEN: "hush-3" },
        "EDDY_BROKER_TOKEN. Correct it, or set EDDY_NATS_CREDS, or EDDY_BROKER_NKEY_SEED, or EDDY_NATS_USER and EDDY_NATS_PASSWORD",
      ],
      [
        { EDDY_BROKER_NKEY_SEED: seedOf(unknown) },
        "EDDY_BROKER_NKEY_SEED. Set it to the seed of a user that the server knows",
      ],
    ];
    for (const [env, text] of cases) {
      const { code, out, err } = await stats(env);
      expect([code, out]).toEqual([1, ""]);
      expect(err).toBe(`Cannot log in at ${new URL(server.url).origin}: the server refused ${text}\n`);
    }
    for (const env of [
      { EDDY_NATS_USER: "ada", EDDY_NATS_PASSWORD: "hush-1" },
      { EDDY_BROKER_NKEY_SEED: seedOf(known) },
    ]) {
      const right = await stats(env);
      expect([right.code, right.err]).toEqual([0, ""]);
    }
    const none = await stats({ EDDY_BROKER_NKEY_SEED: `${seedOf(known).slice(0, -1)}!` });
    expect([none.code, none.out, none.err]).toEqual([
      1,
      "",
      "Invalid EDDY_BROKER_NKEY_SEED: expected the intact seed of a user's nkey, which begins with SU\n",
    ]);
  } finally {
    await server.stop();
  }
});

test("commands other than enqueue, pause and worker do not create a queue with a misspelt name", async () => {
  const server = await startNats();
  const operator = await Operator.connect(server.url);
  try {
    const run = (...args: string[]) => eddy(args, { env: { EDDY_BROKER: server.url } });
    const streams = async () => (await operator.api<{ streams: string[] | null }>("STREAM.NAMES")).streams;
    const commands = [["peek"], ["dead"], ["redrive"], ["clear", "--state", "ready"], ["resume"]] as const;
    for (const [command, ...flags] of commands) {
      const { code, out, err } = await run(command, "emial", ...flags);
      expect([command, code, out]).toEqual([command, 1, ""]);
      expect(err).toBe(
        "Cannot open queue emial: the server has no stream EDDY_JOBS_emial. Check the queue's name, or enqueue a job first\n",
      );
    }
    expect((await run("stats", "emial")).out).toMatch(/\nemial +0 +0 +0 +0 +not created yet\n$/);
    expect(await streams()).toBeNull();
    expect((await run("pause", "emails")).code).toBe(0);
    expect((await streams())?.sort()).toEqual(["EDDY_DEAD_emails", "EDDY_JOBS_emails"]);
    expect((await run("dead", "emial")).err).toBe('There is no queue "emial". Did you mean "emails"?\n');
    const { out } = await run("stats", "emails", "emial", "--json");
    const zeros = { ready: 0, delayed: 0, held: 0, dead: 0 };
    expect(JSON.parse(out)).toEqual([
      { queue: "emails", ...zeros, paused: true },
      { queue: "emial", ...zeros, paused: false, absent: true },
    ]);
  } finally {
    await operator.close();
    await server.stop();
  }
});

test("a password without a user is refused before connecting", () => {
  expect(() => chooseBroker("ws://a", { EDDY_NATS_PASSWORD: "hush" })).toThrow(
    new Error("Missing EDDY_NATS_USER: EDDY_NATS_PASSWORD is set without it"),
  );
});

test.each([
  [{ EDDY_BROKER_TOKEN: "hush\n" }, { token: "hush" }],
  [
    { EDDY_NATS_USER: " ada", EDDY_NATS_PASSWORD: "hu sh " },
    { user: "ada", password: "hu sh" },
  ],
  [{ EDDY_BROKER_NKEY_SEED: "SUhush\r\n" }, { nkeySeed: "SUhush" }],
  [{ EDDY_NATS_CREDS: "user.creds\n" }, { credentialsFile: "user.creds" }],
])("a pasted login is trimmed: %o", (env, login) => {
  expect(chooseBroker("ws://a", env).login).toEqual(login);
});

test("an address with a fragment is refused before connecting", () => {
  expect(() => chooseBroker("ws://127.0.0.1:9/#x", {})).toThrow(
    "Invalid --broker: the URL has a fragment (#…). Remove the fragment",
  );
});

test("a body above the server's limit is reported with max_payload and what to do", async () => {
  const server = await startNats({ maxPayload: 1_048_576 });
  try {
    const big = JSON.stringify("x".repeat(1_100_000));
    const enqueue = ["enqueue", "emails", "--max-body-bytes", "2000000"];
    const { code, err } = await eddy(enqueue, { env: { EDDY_BROKER: server.url }, input: `${big}\n` });
    expect(code).toBe(1);
    expect(err).toContain(
      "larger than 1032192 bytes, which is the server's max_payload (or the stream's max_msg_size) less 16 KiB for headers. Raise that, or store",
    );
    const small = ["enqueue", "emails", '"12345"', "--max-body-bytes", "5"];
    const own = await eddy(small, { env: { EDDY_BROKER: server.url } });
    expect(own.err).toContain("larger than 5 bytes. Raise the limit with --max-body-bytes");
  } finally {
    await server.stop();
  }
});
