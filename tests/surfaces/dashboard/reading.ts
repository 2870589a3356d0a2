/**
 * Reads and uses a page by its texts, as a person does.
 *
 * @module
 */
import type { Page } from "puppeteer-core";

/** Finds the enabled button or link that begins with this text. An open dialog hides the others. */
function control(page: Page, text: string) {
  const begins = `starts-with(normalize-space(.), ${JSON.stringify(text)})`;
  const isReachable = "ancestor::dialog or not(//dialog or //body[@data-busy])";
  return page.locator(
    `xpath/.//*[self::button or self::a][${begins}][${isReachable}][not(@aria-disabled="true")]`,
  );
}

export function click(page: Page, text: string): Promise<void> {
  return control(page, text).click();
}

/** Clicks twice at one place. The second click comes after `between`, so it may meet another button. */
export async function doubleClick(page: Page, text: string, between: () => Promise<unknown>): Promise<void> {
  await control(page, text).click();
  await between();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
}

/** Returns the texts of the enabled buttons in the page's head. */
export async function offered(page: Page): Promise<string[]> {
  return (await textsOf(page, '.head .actions button:not([aria-disabled="true"])')).map((text) =>
    text.trim(),
  );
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
