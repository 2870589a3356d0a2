/**
 * The failing handler in a Cloudflare Worker.
 *
 * @module
 */
import { createJobs } from "../../../runtimes/app/cloudflare.ts";
import { runFailing } from "./failing.ts";

export default {
  async fetch(): Promise<Response> {
    await runFailing(createJobs, { maxAttempts: 2 });
    return new Response("done");
  },
};
