/** Runs the shop on Bun, Deno or Node. The jobs are in `eddy.sqlite`, unless `EDDY_BROKER` is set. */
import process from "node:process";
import { serve } from "@hono/node-server";
import { jobs } from "./jobs.ts";
import { routes } from "./routes.ts";
import { Env } from "./services.ts";

const env = Env.parse(process.env);
await jobs.start();
serve(
  {
    fetch: (request) => routes.fetch(request, env),
    hostname: "127.0.0.1",
    port: Number(process.env.PORT ?? 3000),
  },
  ({ port }) => console.log(`The shop is at http://127.0.0.1:${port}`),
);
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => jobs.close().then(() => process.exit()));
