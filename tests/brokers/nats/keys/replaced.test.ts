/** A job can be replaced just while it leaves its key's line. */
import { describe, expect, test } from "bun:test";
import { queue } from "../../../../runtimes/app/mod.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { appOn } from "./apps.ts";

describe.each(["2.10", "newest"])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  test("after enqueues with `latest` from four connections, one job is ready, and it runs", async () => {
    const ran = [];
    const syncs = queue(nats.name()).handle((job) => ran.push(job.body), {
      limits: { perKey: { ordered: true } },
    });
    const apps = Array.from({ length: 4 }, () => appOn(nats.connect(), syncs));
    const options = { id: "x", key: "a", unique: "latest" };
    await apps[0].drain();
    for (const round of [1, 2, 3, 4, 5])
      await Promise.all([...apps, ...apps].map((app) => app.enqueue(syncs, round, options)));
    expect(await apps[0].counts(syncs)).toMatchObject({ ready: 1 });
    await apps[0].drain();
    expect(ran).toEqual([5]);
    await Promise.all(apps.map((app) => app.close()));
  });
});
