/** Runs the code of the guide's page on quotas, with the real `openai` client and a local provider. */
import { deploy, type Setup } from "../../hosts/busy/deploy.ts";
import { linkPackages } from "../../support/linked_packages.ts";
import { pageAt } from "../../support/pages.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import { filesAfter } from "./files.ts";
import { startProvider } from "./provider.ts";

/** Adds the route by which `deploy` calls the methods of `jobs`, and reads the queues' reports. */
const MAIN = `import * as page from "./quota.ts";
export const { jobs, EddyQueue } = page;
const dashboard = jobs.dashboard({ authorize: () => true });
export default {
  ...page.default,
  async fetch(request) {
    const [method, name, ...args] = await request.json();
    if (method === "reports") return dashboard(new Request(new URL("/v1/queues", request.url)));
    return Response.json((await jobs[method](page[name], ...args)) ?? {});
  },
};`;

/** @param pauseMs replaces the page's ten seconds. */
export async function startQuotaApp(setup: Setup, minuteMs: number, pauseMs = Math.round(minuteMs / 6)) {
  await using stack = new AsyncDisposableStack();
  const provider = stack.use(startProvider(minuteMs));
  const page = pageAt("docs/guide/quota.md");
  const objects = setup.runner === "paid" ? `${/objects: \{.+?\}/.exec(page.text)},` : "";
  let code = `${filesAfter(page)["quota.ts"]}`;
  for (const [from, to] of Object.entries({
    "new OpenAI({": `$& baseURL: "${provider.url}", apiKey: "dev",`,
    "10_000": `${pauseMs}`,
    "createJobs({": `$& ${objects} plan: "paid", onError: (error) => console.log("FAILURE " + error),`,
  })) {
    if (code.split(from).length !== 2) throw new Error(`The page must have "${from}" once`);
    code = code.replace(from, to);
  }
  const project = stack.use(await scratch({ "quota.ts": code, "main.ts": MAIN }));
  linkPackages(project.path);
  const app = stack.use(await deploy(project.file("main.ts"), setup, {}));
  const started = stack.move();
  return { ...app, provider, [Symbol.asyncDispose]: () => started.disposeAsync() };
}
