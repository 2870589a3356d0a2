/**
 * The README's file. `/done` responds once its job has run, or `OnlyPoked` has got its poke.
 *
 * @module
 */
import { DurableObject } from "cloudflare:workers";
import app from "../../../examples/worker.ts";

export { EddyQueue } from "../../../examples/worker.ts";

let isDone = false;
for (const level of ["debug", "log", "info", "warn"])
  console[level] = (line) => (isDone ||= JSON.stringify(line).includes("E-mail sent"));

/** Bind it to measure the enqueue without the drain, which is an invocation of its own. */
export class OnlyPoked extends DurableObject {
  eddyPoke() {
    isDone = true;
  }
}

export default {
  async fetch(request) {
    if (!request.url.endsWith("/done")) return app.fetch(request);
    while (!isDone) await scheduler.wait(50);
    return Response.json(null);
  },
};
