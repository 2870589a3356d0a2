/**
 * The shop as a Worker on the free plan. `/ACTION/KEY` does one action in one invocation. Without the binding
 * `EDDY_BROKER`, Durable Objects keep and run the jobs.
 *
 * @module
 */
import { withEnv } from "cloudflare:workers";
import { createJobs } from "../../../runtimes/app/workers_nats.ts";
import { createShop } from "./shop.ts";
import { actionsOf } from "./work.ts";

const shop = createShop();
const jobs = createJobs(shop.options);
shop.jobs = jobs;
const api = jobs.dashboard({ authorize: () => true });

export class EddyQueue extends jobs.QueueObject {
  constructor(ctx, env) {
    super(ctx, env);
    this.storage = ctx.storage;
  }

  async dump() {
    const { sql } = this.storage;
    const textOf = (one) => (one instanceof ArrayBuffer ? new TextDecoder().decode(one) : String(one));
    const tables = [
      ...sql.exec("select name from sqlite_master where type = 'table' and name not glob '_cf_*'"),
    ];
    const rows = tables.flatMap(({ name }) =>
      [...sql.exec(`select * from ${name}`).raw()].map((row) => [name, row.map(textOf).join(" ")]),
    );
    return [...rows, ["key-value store", JSON.stringify([...(await this.storage.list())])]];
  }
}

export default {
  async fetch(request: Request, env): Promise<Response> {
    const [, action, key] = new URL(request.url).pathname.split("/");
    // The plan's rules count only the calls through this `env`.
    if (action === "v1") return withEnv(env, () => api(request));
    const dumpOf = ({ queue }) => env.EDDY_QUEUE.get(env.EDDY_QUEUE.idFromName(queue.name)).dump();
    const dump = async () => (await Promise.all(shop.options.queues.map(dumpOf))).flat();
    return Response.json((await withEnv(env, () => ({ ...actionsOf(shop), dump })[action](key))) ?? null);
  },
};
