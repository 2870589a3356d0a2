import { expect, test } from "bun:test";
import { FEATURES_PAGE, featuresPage } from "../../tools/features.ts";

test("the table of features in docs/reference/brokers.md matches the adapters; `npm run features` rewrites it", async () => {
  expect(await Bun.file(FEATURES_PAGE).text()).toBe(featuresPage());
});
