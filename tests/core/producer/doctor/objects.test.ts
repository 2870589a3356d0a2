import { Database } from "bun:sqlite";
import { expect, test } from "bun:test";
import { DurableObjectBroker } from "../../../../runtimes/cloudflare/objects/queue/remote_broker.ts";
import { isScratchName } from "../../../../src/diagnostics.ts";
import { scratch } from "../../../surfaces/cli/process.ts";
import { expectHealthy } from "./deployed.ts";
import { examine } from "./examine.ts";

test.each([1, 30] as const)(
  "the template with %i queues passes, and the scratch object is erased",
  async (n) => {
    await using folder = await scratch();
    await expectHealthy("workers", n, { objects: { EDDY_QUEUE: "EddyQueue" }, folder: folder.path });
    const withTables = [...new Bun.Glob("objects/**/*.sqlite").scanSync(folder.path)].filter((file) => {
      using database = new Database(folder.file(file));
      return database.query("SELECT 1 FROM sqlite_schema WHERE name LIKE 'eddy%'").get() !== null;
    });
    expect(withTables).toHaveLength(n);
  },
);

test("an object that all queues share is never the one that is erased", async () => {
  const erased: string[] = [];
  const get = (object: unknown) => ({
    async eddy({ verb }: { verb: string }) {
      if (verb === "deleteScratch") erased.push(String(object));
      throw new Error("unreachable");
    },
  });
  await examine(new DurableObjectBroker({ namespace: { idFromName: String, get }, objectName: () => "all" }));
  expect(erased.map(isScratchName)).toEqual([true]);
});
