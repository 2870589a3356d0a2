/**
 * The dashboard for a process. Workers compress responses by themselves, and would do so twice.
 *
 * @module
 */
import type { Hono as HonoApp } from "hono";
import { compress } from "hono/compress";
import { Hono } from "hono/tiny";
import { dashboard as plain } from "./mod.ts";

/** The HTML is not compressed. It is small, and `jobs.dashboard()` has to rewrite its links. */
export const dashboard: HonoApp = new Hono()
  .on("GET", ["/dashboard/main.js", "/dashboard/style.css", "/openapi.json"], compress())
  .route("/", plain);
