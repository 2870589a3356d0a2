/**
 * The path by which the API chooses a route. Code that decides by a request's path has to use the same.
 *
 * @module
 */
import { getPath } from "hono/utils/url";

/** Returns the decoded path without final slashes. Otherwise only Hono 4, not 5, would serve `/v1/drain/`. */
export function routedPath(request: Request): string {
  return withoutFinalSlashes(getPath(request));
}

/** The root stays `/`. */
export function withoutFinalSlashes(path: string): string {
  // With a bare `\/+$`, many slashes in the middle would take quadratic time.
  return path.replace(/(?<=[^/])\/+$/, "");
}
