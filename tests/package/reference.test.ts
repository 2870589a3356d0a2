import { expect, test } from "bun:test";
import { referencePages } from "../../tools/reference.ts";

test("the pages on commands and routes are up to date; `npm run reference` rewrites them", async () => {
  for (const [file, text] of await referencePages()) expect(await Bun.file(file).text()).toBe(text);
});
