// needs: redis
/** Runs both Workers of docs/recipes/fast-start.md, with the page's service binding. */
import { expect, test } from "bun:test";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { edgeRedis } from "../../../bench/edge/brokers.ts";
import { bundleRecipe, RECIPE } from "../../../bench/edge/recipe.ts";
import { Scratch } from "../../../bench/support/servers.ts";
import { until } from "../../support/until.ts";

test("an app with only the client enqueues jobs, which the other Worker runs without a cron", async () => {
  await using stack = new AsyncDisposableStack();
  const redis = stack.use(await edgeRedis());
  const { folder } = stack.adopt(new Scratch(), (scratch) => scratch.remove());
  const workerOf = async (name) => ({
    modules: [
      {
        type: "ESModule",
        path: "main.js",
        contents: await Bun.file(await bundleRecipe(name, folder)).text(),
      },
    ],
    compatibilityDate: "2026-04-01",
  });
  const [app, jobs] = [await workerOf("app"), await workerOf("jobs")];
  expect(app.modules[0].contents.length).toBeLessThan(jobs.modules[0].contents.length / 10);

  const toml = RECIPE.blocks.find(({ language }) => language === "toml");
  const [{ binding, service }] = Bun.TOML.parse(toml.body).services;
  const sent = [];
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      cf: false,
      telemetry: { enabled: false },
      handleStructuredLogs: ({ message }) => message.includes("E-mail sent") && sent.push(message),
      workers: [
        {
          ...app,
          name: "app",
          bindings: { EDDY_TOKEN: "a-token-for-this-test" },
          serviceBindings: { [binding]: service },
        },
        {
          ...jobs,
          name: "my-jobs",
          compatibilityFlags: ["nodejs_compat"],
          bindings: { ...redis.variables, EDDY_TOKEN: "a-token-for-this-test" },
          durableObjects: { EDDY_DRAINS: { className: "EddyQueue", useSQLite: true } },
        },
      ],
    }),
  );
  stack.defer(() => miniflare.dispose());
  const url = new URL("/emails", await miniflare.ready);
  const post = (to) => fetch(url, { method: "POST", body: JSON.stringify({ to, subject: "Hello" }) });

  expect((await post("nobody")).status).toBe(400);
  const responses = await Promise.all(["ada", "bob", "eve"].map((name) => post(`${name}@example.com`)));
  expect(responses.map(({ status }) => status)).toEqual([202, 202, 202]);
  await until("all jobs have run", () => sent.length >= 3);
  expect(sent).toHaveLength(3);
});
