/**
 * The dashboard for a process. Workers compress responses by themselves, and would do so twice.
 *
 * @module
 */
import type { Hono as HonoApp } from "hono";
import { compress } from "hono/compress";
import { Hono } from "hono/tiny";
import { dashboard as plain } from "./mod.ts";

export const dashboard: HonoApp = new Hono()
  .use("/dashboard/*", compress())
  .use("/openapi.json", compress())
  .route("/", plain);
