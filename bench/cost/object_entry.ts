/**
 * The template `workers`, with routes for the meter.
 *
 * @module
 */
import template, { EddyQueue } from "measured-template";
import type { InvocationContext } from "../../runtimes/cloudflare/mod.ts";
import { type MeteredNamespace, metered, pass, skipMinute, takeRows } from "./metered_object.ts";
import { type App, progress } from "./worker.ts";

interface Env {
  readonly APP: App;
  readonly EDDY_QUEUE: MeteredNamespace;
}

export const Metered = metered(EddyQueue);

export default {
  async fetch(request: Request, env: Env, ctx: InvocationContext): Promise<Response> {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === "/minute") return Response.json(skipMinute());
    if (pathname === "/rows") return Response.json(takeRows());
    if (pathname !== "/pass") return await template.fetch(request, env, ctx);
    await pass(env.EDDY_QUEUE, `${env.APP}-0`, searchParams);
    return Response.json(progress.ran);
  },
};
