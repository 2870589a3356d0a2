import { expect, test } from "bun:test";
import { FEATURES_PAGE, featuresPage } from "../../tools/features.ts";

test("docs/features.md matches the adapters; `npm run features` rewrites it", async () => {
  expect(await Bun.file(FEATURES_PAGE).text()).toBe(featuresPage());
});
