import { expect, test } from "bun:test";
import { referencePages } from "../../tools/reference.ts";

test("the page on commands is up to date; `npm run reference` rewrites it", async () => {
  for (const [file, text] of await referencePages()) expect(await Bun.file(file).text()).toBe(text);
});
