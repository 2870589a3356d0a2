/**
 * A real browser for tests: Chromium, driven over its DevTools protocol.
 *
 * @module
 */
import axe from "axe-core";
import puppeteer, { type Browser, type Page } from "puppeteer-core";
import { program } from "./programs/program.ts";

/** Starts Chromium. Close it after the tests. */
export async function startBrowser(): Promise<Browser> {
  // The sandbox does not work for root.
  const args = process.getuid?.() === 0 ? ["--no-sandbox"] : [];
  const loopbackOnly = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost";
  return await puppeteer.launch({
    executablePath: program("chromium-headless-shell"),
    headless: "shell",
    args: ["--disable-gpu", loopbackOnly, ...args],
    timeout: 120_000,
  });
}

export interface OpenPage {
  readonly page: Page;
  /**
   * Errors and warnings in the console, uncaught errors and dialogs. The browser's note of a response with
   * status 404 is left out, because that is how the API says that there is no such job.
   */
  readonly faults: readonly string[];
}

export interface PageOptions {
  readonly theme?: "dark" | "light";
  readonly width?: number;
  /** The first contents of the tab's session storage. */
  readonly session?: Readonly<Record<string, string>>;
}

/** Opens an address in a new tab with a storage of its own. */
export async function openPage(browser: Browser, url: string, options: PageOptions = {}): Promise<OpenPage> {
  const { theme = "light", width = 1280, session = {} } = options;
  const context = await browser.createBrowserContext();
  const page = await context.newPage();
  page.setDefaultTimeout(90_000);
  const faults: string[] = [];
  page.on("console", (message) => {
    const isFault = ["error", "warn"].includes(message.type()) && !message.text().includes("status of 404");
    if (isFault) faults.push(message.text());
  });
  page.on("pageerror", (error) => faults.push(String(error)));
  page.on("dialog", (dialog) => {
    faults.push(`Dialog: ${dialog.message()}`);
    void dialog.dismiss();
  });
  await page.setViewport({ width, height: 900 });
  await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: theme }]);
  await page.evaluateOnNewDocument((entries) => {
    for (const [key, value] of Object.entries(entries)) sessionStorage.setItem(key, value);
  }, session);
  await page.goto(url);
  return { page, faults };
}

/** Returns what axe finds wrong with the page, by the rules of WCAG 2.2 AA and its best practices. */
export async function accessibilityFaults(page: Page): Promise<readonly string[]> {
  // The page's policy allows no other scripts. The DevTools protocol may run them all the same.
  await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() => (globalThis as unknown as { axe: typeof axe }).axe.run());
  return violations.flatMap(({ id, help, nodes }) =>
    nodes.map(({ html, failureSummary }) => `${id}: ${help}\n${html}\n${failureSummary}`),
  );
}
