/** Each way for NATS to be full, on a server of its own. */
import { expect } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { NatsFixture } from "../../support/nats_fixture.ts";

const STORAGE_BYTES = 1_000_000;
const FILLER = "x".repeat(30_000);

export async function editStream(operator, stream, changesOf) {
  const { config, state } = await operator.api(`STREAM.INFO.${stream}`);
  const { error } = await operator.api(`STREAM.UPDATE.${stream}`, { ...config, ...changesOf(state) });
  expect(error).toBeUndefined();
}

/** Sets a stream's limit to what it holds. `prepare` may add to that, and return a subject to purge later. */
function fullStream(stream, limit, { prepare, hasHeadroom } = {}) {
  return {
    cause: new RegExp(`${stream} (is full|refused .* It is full)`),
    hasHeadroom,
    async fill(nats) {
      const filter = await prepare?.(nats);
      await editStream(nats.operator, stream, ({ bytes, messages }) => ({
        [limit]: limit === "max_bytes" ? bytes + 1 : messages,
      }));
      return async () => {
        if (filter) await nats.operator.api(`STREAM.PURGE.${stream}`, { filter });
        await editStream(nats.operator, stream, () => ({ [limit]: STORAGE_BYTES }));
      };
    },
  };
}

/** Another app's stream takes all the storage. */
function fullStorage(owner, server) {
  return {
    cause: new RegExp(`storage of the NATS ${owner} is full`),
    server,
    async fill({ operator }) {
      await operator.api("STREAM.CREATE.OTHER", { name: "OTHER", subjects: ["other"] });
      for (const text of [FILLER, "x".repeat(1_000), ""])
        while (!(await operator.nc.request("other", text, { timeout: 30_000 })).json().error);
      return () => operator.api("STREAM.PURGE.OTHER");
    },
  };
}

const filler =
  (subject) =>
  ({ operator }) =>
    operator.publish(subject, FILLER).then(() => subject);

async function earlierState(nats) {
  const app = createJobs({ broker: () => nats.connect(), log() {} });
  const { id } = await app.enqueue(queue("work"), null, { id: "earlier", delay: "1h" });
  await app.cancel(queue("work"), id);
  await app.close();
  await nats.operator.publish("eddy.state.work.filler", FILLER);
}

export const WAYS = {
  "jobs, max_bytes": fullStream("EDDY_JOBS_work", "max_bytes", { hasHeadroom: true }),
  "jobs, max_msgs": fullStream("EDDY_JOBS_work", "max_msgs"),
  "state, max_bytes": fullStream("EDDY_STATE_work", "max_bytes", {
    prepare: earlierState,
    hasHeadroom: true,
  }),
  "state, max_msgs": fullStream("EDDY_STATE_work", "max_msgs", { prepare: earlierState }),
  "dead letters, max_bytes": fullStream("EDDY_DEAD_work", "max_bytes"),
  "dead letters, max_msgs": fullStream("EDDY_DEAD_work", "max_msgs", { prepare: filler("eddy.dead.work") }),
  "next queue, max_bytes": fullStream("EDDY_JOBS_work-next", "max_bytes", {
    prepare: filler("eddy.jobs.work-next.state.filler"),
    hasHeadroom: true,
  }),
  "next queue, max_msgs": fullStream("EDDY_JOBS_work-next", "max_msgs", {
    prepare: filler("eddy.jobs.work-next.later.9999999999999.normal.filler"),
  }),
  account: fullStorage("account", {
    config: `no_auth_user: app
      accounts { APP { users: [{ user: app, password: app }], jetstream { max_file: ${STORAGE_BYTES} } } }`,
  }),
  server: fullStorage("server", { maxFileStore: STORAGE_BYTES }),
};

export async function startOwnNats(options = {}) {
  const nats = new NatsFixture(undefined);
  await nats.start({ version: "newest", ...options });
  return Object.assign(nats, { [Symbol.asyncDispose]: () => nats.closeAll().then(() => nats.stop()) });
}
