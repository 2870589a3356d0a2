/**
 * The dashboard of `eddy worker --http`, which has its own server.
 *
 * `jobs.dashboard()` leaves compression to the app's server. Next.js drops a route's `Content-Encoding`, and
 * Workers would compress twice. Either way, the browser could not read the files.
 *
 * @module
 */
import type { Hono as HonoApp } from "hono";
import { compress } from "hono/compress";
import { Hono } from "hono/tiny";
import { dashboard as plain } from "../../../src/http/dashboard/mod.ts";

export const dashboard: HonoApp = new Hono()
  .on("GET", ["/dashboard/main.js", "/dashboard/style.css", "/openapi.json"], compress())
  .route("/", plain);
