/** A Cloudflare Worker with the app of a cell. It responds with what the app has done. */
import { env } from "cloudflare:workers";
import { createJobs } from "../../../runtimes/app/workers_nats.ts";
import { cellApp, nothingSeen } from "./cell_app.ts";

const seen = nothingSeen();
const jobs = createJobs({ ...cellApp(JSON.parse(env.APP), seen), plan: "paid" });

export class EddyQueue extends jobs.QueueObject {}

export default { scheduled: jobs.scheduled, fetch: () => Response.json(seen) };
