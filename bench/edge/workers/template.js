/**
 * A Worker that creates its broker as the template `workers-redis` does.
 *
 * @module
 */
import { RedisBroker } from "eddy/adapters/redis";
import { createJobs, queue } from "eddy/workers";
import { withEddy } from "./with_eddy.js";

const broker = (env) =>
  new RedisBroker({ url: env.UPSTASH_REDIS_REST_URL, token: env.UPSTASH_REDIS_REST_TOKEN });

export default withEddy({ createJobs, queue }, { broker });
