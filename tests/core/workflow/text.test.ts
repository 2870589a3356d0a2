/** How a journal is laid out in the saved text and in pages. */
import { expect, test } from "bun:test";
import { readJournal } from "../../../src/job/pages.ts";
import { readSaved } from "../../../src/job/saved.ts";
import type { JournalEntry } from "../../../src/job/saved_run.ts";
import { RunText } from "../../../src/workflow/text.ts";

/** A store that saves one entry in each delivery. */
function store() {
  const records = new Map<string, string>();
  const added: JournalEntry[] = [];
  let saved: string | undefined;
  const add = (canAppend: boolean, length: number) => {
    const text = new RunText(readSaved(saved), saved, {
      jobId: "j",
      canAppend,
      roomBytes: 40_000,
      now: () => 0,
      randomId: () => "s",
      hasDrafts: false,
    });
    text.set({ run: "r" });
    added.push({ type: "change", at: added.length, name: "n".repeat(length) });
    text.add(added.at(-1) as JournalEntry);
    const change = text.changes();
    saved = (change.isAppended ? saved : "") + change.saved;
    for (const { name, value = "" } of change.writes ?? []) records.set(name, value);
  };
  const read = async () => {
    const all = [...records].map(([name, value]) => ({ name, value, version: "1" }));
    return (await readJournal(readSaved(saved), async () => ({ records: all, hasMore: false }))).entries;
  };
  return { records, added, add, read };
}

test.each([true, false])(
  "entries keep their order when a run moves between stores, from append %p",
  async (first) => {
    const { added, add, read } = store();
    for (const canAppend of [first, !first, first, !first]) {
      for (const length of [10, 30_000, 10, 10]) {
        add(canAppend, length);
        expect((await read()).map(({ at }) => at)).toEqual(added.map(({ at }) => at));
      }
    }
  },
);

test("a store that cannot append gets one page for many small entries", async () => {
  const { records, added, add, read } = store();
  for (let n = 0; n < 400; n += 1) add(false, 10);
  expect(await read()).toEqual(added);
  expect(records.size).toBeLessThan(15);
});
