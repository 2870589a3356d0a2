/** `own_objects_program.ts` with today's Eddy. */
import { env } from "cloudflare:workers";
import postgres from "postgres";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import * as eddy from "../../../runtimes/app/workers_nats.ts";
import { appOf, workerOf } from "./own_objects_program.ts";

const broker = () =>
  new PostgresBroker({ client: postgres(env.HYPERDRIVE.connectionString), endsClient: true, listen: false });
const worker = workerOf(appOf(eddy, { ...JSON.parse(env.APP), ...(env.HYPERDRIVE && { broker }) }));

export const { EddyQueue } = worker;
export default worker.handler;
