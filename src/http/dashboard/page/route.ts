/**
 * The part of the address after `#` says which page is shown. So links work wherever the app is mounted.
 *
 * @module
 */
import { useLayoutEffect, useState } from "preact/hooks";

export interface Route {
  /** The parts of the path: `#/queues/emails/dead` has three. */
  readonly path: readonly string[];
  readonly query: URLSearchParams;
}

type Query = Readonly<Record<string, string | number | true | undefined>>;

/** Returns the fields that are set as the end of an address, with its `?`. */
export function queryOf(query: Query): string {
  const fields = Object.entries(query).flatMap(([name, value = ""]) =>
    value === "" ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  return fields.length === 0 ? "" : `?${fields.join("&")}`;
}

/** Returns a link to a page. A text is the field `search`. */
export function linkTo(path: readonly string[], search: string | Query = ""): string {
  return `#/${path.map(encodeURIComponent).join("/")}${queryOf(typeof search === "string" ? { search } : search)}`;
}

/** Reads a link. A part that is no valid text stays as it is. */
function routeOf(hash: string): Route {
  const [path = "", query = ""] = hash.replace(/^#?\/?/, "").split("?");
  return {
    path: path
      .split("/")
      .filter((part) => part !== "")
      .map(decoded),
    query: new URLSearchParams(query),
  };
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** Opens a page. */
export function go(path: readonly string[], search = ""): void {
  location.hash = linkTo(path, search);
}

/** Changes the search of this page, without a step in the browser's history. */
export function replaceSearch(path: readonly string[], search: string | Query): void {
  history.replaceState(null, "", linkTo(path, search));
  dispatchEvent(new Event("hashchange"));
}

/** Returns the page that the address names. */
export function useRoute(): Route {
  const [route, setRoute] = useState(() => routeOf(location.hash));
  useLayoutEffect(() => {
    const read = () => setRoute(routeOf(location.hash));
    addEventListener("hashchange", read);
    return () => removeEventListener("hashchange", read);
  }, []);
  return route;
}
