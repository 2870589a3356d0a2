/**
 * The template `workers-redis` with a plain cron, and routes for the meter.
 *
 * @module
 */
import template from "measured-template";
import type { InvocationContext } from "../../runtimes/cloudflare/mod.ts";
import { skipMinute } from "./metered_object.ts";
import { progress } from "./worker.ts";

export default {
  async fetch(request: Request, env: object, ctx: InvocationContext): Promise<Response> {
    const { pathname } = new URL(request.url);
    if (pathname === "/minute") return Response.json(skipMinute());
    if (pathname !== "/cron") return await template.fetch(request, env, ctx);
    const before = progress.ran;
    await template.scheduled({ cron: "* * * * *", scheduledTime: Date.now() }, env, ctx);
    return Response.json(progress.ran - before);
  },
};
