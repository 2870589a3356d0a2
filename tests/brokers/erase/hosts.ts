/**
 * Starts the shop with running workers, on an empty broker.
 *
 * @module
 */
import { createJobs } from "../../../runtimes/app/mod.ts";
import { Workerd } from "../../support/workerd.ts";
import { createShop } from "./shop.ts";
import { STORES } from "./stores.ts";
import { actionsOf } from "./work.ts";

export async function startOn(name: keyof typeof STORES) {
  const store = await STORES[name]();
  const shop = createShop();
  shop.jobs = createJobs({ ...shop.options, broker: () => store.connect() });
  await shop.jobs.start();
  return {
    ...actionsOf(shop),
    ...store,
    async [Symbol.asyncDispose]() {
      for (const key of ["north", "south"]) shop.released.add(key);
      await shop.jobs.close();
      await store.stop();
    },
  };
}

/** Without `bindings`, Durable Objects keep the jobs. Only erasing is limited to the plan's requests. */
export async function startWorker(bindings?: Record<string, string>) {
  const workerd = await Workerd.start({
    entry: `${import.meta.dir}/worker.ts`,
    flags: ["nodejs_compat"],
    ...(bindings ? { bindings } : { objects: { EDDY_QUEUE: "EddyQueue" } }),
  });
  const actions = [...Object.keys(actionsOf(undefined)), "dump"];
  return {
    ...Object.fromEntries(actions.map((name) => [name, (key) => workerd.json(`/${name}/${key}`)])),
    workerd,
    [Symbol.asyncDispose]: () => workerd.stop(),
  };
}
