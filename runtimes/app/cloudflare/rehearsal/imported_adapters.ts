/**
 * The adapters that a Worker imports by itself. They add their rehearsals here, so that `createJobs` brings
 * no adapter into a bundle, and an adapter brings no drain.
 *
 * @module
 */
import type { OpenRehearsed } from "./stage.ts";

export const importedAdapters: OpenRehearsed[] = [];

/** Returns the adapter's class. A bundler keeps this call as long as the Worker uses that class. */
export function withRehearsal<Class>(adapter: Class, open: OpenRehearsed): Class {
  importedAdapters.push(open);
  return adapter;
}
