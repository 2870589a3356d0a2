/**
 * A Worker that creates its NATS broker itself.
 *
 * @module
 */
import { NatsBroker } from "eddy/adapters/nats";
import { createJobs, queue } from "eddy/workers";
import { withEddy } from "./with_eddy.js";

const broker = (env, { openWebSocket }) =>
  new NatsBroker({
    url: env.EDDY_BROKER,
    user: env.EDDY_NATS_USER,
    password: env.EDDY_NATS_PASSWORD,
    openWebSocket,
  });

export default withEddy({ createJobs, queue }, { broker });
