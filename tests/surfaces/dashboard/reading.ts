/**
 * Reads and uses a page by its texts, as a person does.
 *
 * @module
 */
import type { Page } from "puppeteer-core";

/** Clicks the button or link that begins with this text. An open dialog hides the others. */
export async function click(page: Page, text: string): Promise<void> {
  const begins = `starts-with(normalize-space(.), ${JSON.stringify(text)})`;
  const isReachable = "ancestor::dialog or not(//dialog)";
  await page.locator(`xpath/.//*[self::button or self::a][${begins}][${isReachable}]`).click();
}

/** Waits until an element of this selector has the text. */
export async function sees(page: Page, text: string, selector = "body"): Promise<void> {
  await page.waitForFunction(
    (wanted, where) => [...document.querySelectorAll(where)].some((one) => one.textContent.includes(wanted)),
    {},
    text,
    selector,
  );
}

export function textsOf(page: Page, selector: string): Promise<string[]> {
  return page.$$eval(selector, (all) => all.map(({ textContent }) => textContent));
}

/** Uses the search at the top. */
export async function search(page: Page, text: string): Promise<void> {
  await page.waitForSelector("main#main h1");
  await page.focus("main#main h1");
  await page.keyboard.press("/");
  await page.keyboard.type(text);
  await page.keyboard.press("Enter");
}
