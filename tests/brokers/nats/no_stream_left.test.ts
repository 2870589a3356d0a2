/** If the account has no stream left for one queue, the others still run. */
import { describe, expect, test } from "bun:test";
import { createJobs, every, queue, schedules } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { until } from "../../support/until.ts";

const config = `no_auth_user: app
  accounts { HOSTED { users: [{ user: app, password: app }], jetstream { max_streams: 5 } } }`;
const NO_STREAM = "maximum number of streams";

describe.each(["2.10", "newest"])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version, config });

  async function setUp(need) {
    for (const name of (await nats.operator.api("STREAM.NAMES")).streams ?? [])
      await nats.operator.api(`STREAM.DELETE.${name}`);
    const [ran, logged] = [[], []];
    const handle = ({ body }) => void ran.push(body);
    const mails = queue("mails").handle(handle);
    const late = queue("late").handle(handle, need === "a limit" ? { limits: { running: 1 } } : {});
    const jobs = createJobs({
      broker: () => nats.connect(),
      queues: [late, mails],
      ...(need === "a schedule" && { schedules: schedules(every("tick", "365d", late, "tick")) }),
      log: (...line) => logged.push(JSON.stringify(line)),
    });
    await jobs.enqueue(mails, "mail");
    const others = need === "its jobs" ? ["A", "B", "C"] : ["A"];
    for (const name of others) await nats.operator.api(`STREAM.CREATE.${name}`, { name });
    const isLogged = () => logged.some((line) => line.includes(NO_STREAM) && line.includes('"late"'));
    return { jobs, late, ran, isLogged, [Symbol.asyncDispose]: () => jobs.close() };
  }

  describe.each(["its jobs", "a limit", "a schedule"])("a queue lacks a stream for %s", (need) => {
    test("a drain runs the other queue, and names this one", async () => {
      await using app = await setUp(need);
      const result = await app.jobs.drain().then(({ stopped }) => stopped, String);
      // A queue runs without its schedule.
      expect(result).toContain(need === "a schedule" ? "empty" : NO_STREAM);
      expect(app.ran).toEqual(["mail"]);
      expect(app.isLogged()).toBe(true);
    });

    test("a worker runs the other queue, and this one once there is room", async () => {
      await using app = await setUp(need);
      await app.jobs.start();
      await until("the fault is logged", () => app.isLogged() && app.ran.length > 0);
      for (const name of "ABC") await nats.operator.api(`STREAM.DELETE.${name}`);
      await app.jobs.enqueue(app.late, "late");
      await until("both have run", () => app.ran.length > 1);
      expect(app.ran).toEqual(["mail", "late"]);
    });
  });
});
