/**
 * The routes of the dashboard's files, wherever these are kept.
 *
 * @module
 */
import type { Context, Hono as HonoApp } from "hono";
import { Hono } from "hono/tiny";

/** The page is no `.html` file, because Cloudflare redirects requests for those. */
export type FileName = "page.txt" | "main.js" | "style.css" | "icon.svg" | "licenses.txt" | "openapi.json";

/** The folder of the files among a Worker's static assets. They are public, so it must hide no route. */
export const ASSETS_FOLDER = "eddy-dashboard";

/** The page loads nothing from elsewhere, and runs no script but its own. */
const HEADERS = {
  "Content-Security-Policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  "Referrer-Policy": "no-referrer",
  "X-Content-Type-Options": "nosniff",
  // The page names its script and style by their contents, so only the page itself has to be asked for anew.
  "Cache-Control": "no-cache",
};

/** @param read returns a file's text, or the response that says why it is missing. */
export function dashboardRoutes(read: (name: FileName) => string | Promise<string | Response>): HonoApp {
  const file = (name: FileName, type: string, isLasting = false): ((c: Context) => Promise<Response>) => {
    const headers = { ...HEADERS, "Content-Type": `${type}; charset=utf-8` };
    if (isLasting) headers["Cache-Control"] = "public, max-age=31536000, immutable";
    return async (c) => {
      const text = await read(name);
      return typeof text === "string" ? c.body(text, 200, headers) : text;
    };
  };
  const app = new Hono();
  const page = file("page.txt", "text/html");
  // The router may treat both paths as one. The page needs the slash, because its links are relative. So is
  // this one, since the app can be mounted below a path.
  const withSlash = async (c: Context): Promise<Response> =>
    new URL(c.req.url).pathname.endsWith("/") ? await page(c) : c.body(null, 302, { Location: "dashboard/" });
  app.get("/dashboard", withSlash);
  app.get("/dashboard/", withSlash);
  app.get("/dashboard/main.js", file("main.js", "text/javascript", true));
  app.get("/dashboard/style.css", file("style.css", "text/css", true));
  app.get("/dashboard/icon.svg", file("icon.svg", "image/svg+xml"));
  app.get("/dashboard/licenses.txt", file("licenses.txt", "text/plain"));
  app.get("/openapi.json", file("openapi.json", "application/json"));
  return app;
}
