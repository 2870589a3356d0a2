// needs: browser, nginx
/** The dashboard behind a proxy that asks for Basic auth. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { openPage, startBrowser } from "../../support/browser.ts";
import { startNginx } from "../../support/nginx.ts";
import { click, sees } from "./reading.ts";
import { TOKEN } from "./tokens.ts";

setDefaultTimeout(120_000);

const browser = await startBrowser();
const jobs = createJobs({ queues: [queue("mails").handle(() => {})], broker: "memory:" });
afterAll(() => Promise.all([browser.close(), jobs.close()]));

test("the page blames the proxy's login, and its advice works", async () => {
  let dashboard = jobs.dashboard({ token: TOKEN });
  using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => dashboard(request) });
  await using nginx = await startNginx(server.url.origin, "ada:secret");
  const { page } = await openPage(browser, "about:blank");
  await page.authenticate({ username: "ada", password: "secret" });
  await page.goto(nginx.url);
  await page.locator("input[name=token]").fill(TOKEN);
  await click(page, "Sign in");
  await sees(page, "Another login, such as a proxy's, refused the request");
  expect(await page.content()).not.toContain("This token is wrong");

  dashboard = jobs.dashboard({ authorize: () => true });
  await page.reload();
  await sees(page, "Done per minute");
});
