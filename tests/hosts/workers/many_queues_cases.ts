/** Tests the routes that need more requests than an invocation has on the free plan. */
import { expect, test } from "bun:test";
import { callsTo } from "../../../runtimes/cli/store/api.ts";
import { queueReports } from "../../../runtimes/cli/store/queue_reports.ts";
import { sized } from "../../support/sized.ts";
import { startTemplate, type TemplateOptions } from "./free_plan.ts";

const headers = { authorization: "Bearer test" };
const queuesIn = (metrics: string) => metrics.match(/(?<=^eddy_queue_paused\{queue=")\w+/gm) ?? [];

export function manyQueuesCases(store: () => TemplateOptions, forgetScripts = (): unknown => undefined) {
  test.each(sized([60], [60, 100]))(
    "top, the history and the metrics show all of %d queues",
    async (queues) => {
      await using app = await startTemplate({ ...store(), queues });
      const names = Array.from({ length: queues }, (_, index) => `q${index}`);
      const url = await app.workerd.url();
      const scrape = async (query: string) => {
        await forgetScripts();
        return await (await fetch(new URL(`/metrics${query}`, url), { headers })).text();
      };
      await app.workerd.json("/v1/queues/q29/pause", { method: "POST", headers });
      await forgetScripts();
      const reports = await queueReports(callsTo({ url, token: "test", platform: { fetch } }), []);
      expect(reports.map(({ queue, sizes }) => [queue, sizes?.paused])).toEqual(
        names.map((name) => [name, name === "q29"]),
      );

      const listed: string[] = [];
      for (let cursor: number | undefined = 0; cursor !== undefined;) {
        const page: { queues: { queue: string }[]; cursor?: number } = await app.get(
          `/v1/history?cursor=${cursor}`,
        );
        listed.push(...page.queues.map(({ queue }) => queue));
        cursor = page.cursor;
      }
      expect(listed).toEqual(names);

      const first = await scrape("?other=ignored");
      expect(first).toContain("\neddy_broker_up 1\n");
      expect(first).toContain(`\neddy_omitted_queues ${queues - queuesIn(first).length}\n`);

      const shards = Math.ceil(queues / 12);
      let all = "";
      for (let shard = 1; shard <= shards; shard++) all += await scrape(`?shard=${shard}/${shards}`);
      expect(queuesIn(all).toSorted()).toEqual(names.toSorted());
      expect(all).not.toContain("eddy_omitted_queues");
      for (const bad of ["", "0/2", "3/2", "1/0", "2"])
        expect(await scrape(`?shard=${bad}`)).toContain("Invalid shard");
    },
  );

  test("a list that just fits has no cursor", async () => {
    await using app = await startTemplate({ ...store(), queues: 50 });
    await app.get("/v1/queues");
    const list = await app.get<{ queues: unknown[] }>("/v1/queues");
    expect([Object.keys(list), list.queues.length]).toEqual([["queues"], 50]);
  });

  test("a redrive returns the ids for which it had no request left", async () => {
    await using app = await startTemplate(store());
    const ids = Array.from({ length: 60 }, (_, index) => `job${index}`);
    const response = await app.workerd.fetch("/v1/queues/q0/redrive", {
      method: "POST",
      headers,
      body: JSON.stringify({ ids }),
    });
    const { absent, remaining } = (await response.json()) as { absent: string[]; remaining: string[] };
    expect(response.status).toBe(503);
    expect(absent.length).toBeGreaterThan(40);
    expect([...absent, ...remaining]).toEqual(ids);
  });
}
