/**
 * The failing handler in a Cloudflare Worker.
 *
 * @module
 */
import { type InvocationContext, workersPlatform } from "../../../runtimes/cloudflare/mod.ts";
import { runFailing } from "./failing.ts";

export default {
  async fetch(_request: Request, _env: unknown, ctx: InvocationContext): Promise<Response> {
    await runFailing(workersPlatform({ ctx }), { maxAttempts: 2 });
    return new Response("done");
  },
};
