/**
 * A Worker that creates its Redis broker itself.
 *
 * @module
 */
import { RedisBroker } from "eddy/adapters/redis";
import { createJobs, queue } from "eddy/workers";
import { withEddy } from "./with_eddy.js";

const broker = (env) =>
  new RedisBroker({ url: env.UPSTASH_REDIS_REST_URL, token: env.UPSTASH_REDIS_REST_TOKEN });

export default withEddy({ createJobs, queue }, { broker });
