/**
 * Runs the cases on a real server, with the code of each release.
 *
 * @module
 */
import { expect, test } from "bun:test";
import type { Broker } from "../../../src/mod.ts";
import { leftOutOf } from "./left_out.ts";
import { hasWorkflows, load, ROOT, type Store, sampleOf, unpack } from "./releases.ts";
import { checkAll, type Stored, storeAll } from "./scenario.ts";

/**
 * @param connect creates a broker from a version's `adapters/STORE/mod.ts`.
 * @param inspect looks at the server once the release has stored its cases.
 */
export function testOnServer<Server extends { stop(): Promise<void> }, Adapter>(
  store: Store,
  start: () => Promise<Server>,
  connect: (adapter: Adapter, server: Server) => Broker,
  inspect?: (server: Server, stored: Stored) => Promise<void>,
): void {
  for (const [commit, cases] of sampleOf(store)) {
    test(`${store}: the jobs that ${commit} stored open and run`, async () => {
      await using stack = new AsyncDisposableStack();
      const { root } = stack.use(unpack(commit));
      const server = stack.adopt(await start(), (started) => started.stop());
      const open = async (folder: string) =>
        load(folder, connect(await import(`${folder}/adapters/${store}/mod.ts`), server));

      await using release = await open(root);
      const leftOut = leftOutOf(store, commit);
      const stored = await storeAll(release, hasWorkflows(commit), leftOut);
      await release.broker.close();
      await inspect?.(server, stored);

      await using today = await open(ROOT);
      expect(await checkAll(today, stored)).toEqual({ passed: cases - leftOut.length, failed: [] });
    }, 300_000);
  }
}
