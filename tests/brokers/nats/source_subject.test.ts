import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";

const nats = natsForFile();

test.each([1, 1_000])(
  "a source's job shows its subject after retries, with max_ack_pending %d",
  async (max_ack_pending) => {
    const name = nats.name();
    await nats.operator.api(`STREAM.CREATE.${name}`, { name, subjects: [`${name}.>`] });
    const config = { durable_name: "eddy", ack_policy: "explicit", max_ack_pending };
    await nats.operator.api(`CONSUMER.DURABLE.CREATE.${name}.eddy`, { stream_name: name, config });
    await nats.operator.nc.request(`${name}.5%.Zürich`, "1");
    const [seen, warnings] = [[], []];
    const work = queue(name).handle((job) => {
      if (seen.push(job.headers["source-subject"]) < 3) job.retry({ delay: 10 * (job.attempt - 1) });
    });
    const sources = { [name]: { stream: name, consumer: "eddy" } };
    const jobs = createJobs({
      queues: [work],
      broker: () => nats.connect({ sources, onWarning: (text) => warnings.push(text) }),
    });
    await jobs.drain();
    expect(seen).toEqual(Array(3).fill(`${name}.5%25.Z%C3%BCrich`));
    expect(warnings).toEqual(
      max_ack_pending === 1 ? [expect.stringContaining("later jobs overtake it")] : [],
    );
  },
);
