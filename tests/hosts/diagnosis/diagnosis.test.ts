// needs: browser, redis, nats
/** The API, the first page and the doctor agree on each case. `SCREENSHOTS=FOLDER` saves the pages. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { CHECK_NAMES } from "../../../src/doctor/doctor.ts";
import { CAUSES, FAULTS } from "../../../src/worker/diagnosis/causes.ts";
import { openPage, startBrowser } from "../../support/browser.ts";
import { eventually } from "../../support/eventually.ts";
import { sized } from "../../support/sized.ts";
import { sees, textsOf } from "../../surfaces/dashboard/reading.ts";
import { CASES, RUNNERS } from "./cases.ts";
import { BROKERS, deploy } from "./deploy.ts";

setDefaultTimeout(240_000);

const browser = await startBrowser();
afterAll(() => browser.close());

/** Returns the doctor's findings, without the checks that send jobs. */
async function doctor(origin, cursor = CHECK_NAMES.length) {
  const response = await fetch(`${origin}/v1/doctor`, { method: "POST", body: JSON.stringify({ cursor }) });
  const report = await response.json();
  return [...report.findings, ...(report.cursor ? await doctor(origin, report.cursor) : [])];
}

const textOf = (said) => `${said?.message} ${said?.fix}`;
const statusOf = ({ cause, doctor }) =>
  doctor ?? (FAULTS.includes(cause) ? "failed" : cause ? "warning" : "ok");

/** Waits until `read` lists no mismatch. */
function settles(read) {
  const paced = async () => {
    const wrong = await read();
    if (wrong.length > 0) await Bun.sleep(500);
    return wrong;
  };
  return eventually(paced, (wrong) => wrong.length === 0);
}

async function wrongInApi(origin, queues) {
  const reply = await (await fetch(`${origin}/v1/queues?undeclared=true`)).json();
  return queues.flatMap(({ name, owner, cause, says = "", sizes = {} }) => {
    const report = reply.queues?.find(({ queue }) => queue === name);
    const { diagnosis } = report ?? {};
    const isRight =
      (owner || report?.sizes) && diagnosis?.cause === cause && textOf(diagnosis).includes(says);
    const hasSizes = Bun.deepMatch(sizes, report?.sizes ?? {});
    return isRight && hasSizes ? [] : [[name, reply.error ?? diagnosis?.cause, diagnosis?.fix, hasSizes]];
  });
}

function wrongInDoctor(findings, queues) {
  return queues.flatMap((one) => {
    const finding = findings.find(({ message }) => new RegExp(`^Queue ${one.name}[: ]`).test(message));
    const isRight =
      finding?.status === statusOf(one) && textOf(finding).includes(one.prints ?? one.says ?? "");
    return isRight ? [] : [[one.name, finding?.status, finding?.fix ?? finding?.message]];
  });
}

async function expectOnPage(origin, texts, name) {
  const { page } = await openPage(browser, origin);
  try {
    await page.waitForSelector(".concerns h1, [role=alert]");
    await page.$$eval(".concerns > button", (all) => all[0]?.click());
    for (const text of texts) await sees(page, text, ".concerns, [role=alert]");
    expect((await textsOf(page, ".diagnosis")).join()).not.toContain("`");
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });
  } finally {
    await page.browserContext().close();
  }
}

test("each cause has a case", () => {
  const queues = Object.values(CASES).flatMap((one) => Object.values(one.queues));
  expect(new Set(queues.flatMap(({ cause }) => cause ?? []))).toEqual(new Set(CAUSES));
});

const CELLS = Object.keys(BROKERS).flatMap((broker) => RUNNERS.map((runner) => [broker, runner]));

describe.each(CELLS)("%s, %s:", (broker, runner) => {
  const applies = ([, { only = RUNNERS }]) => only.includes(runner);
  const forRunner = (values) => values?.[runner] ?? values?.otherwise;
  const usesBrowser = sized(broker === "Redis" && runner === "cron", true);

  // In CI, each case has one runner on each broker. The browser's cell has all of its cases.
  const isSampled = ([, { only = RUNNERS }], index) =>
    broker === "Redis" && only.includes("cron") ? usesBrowser : only[index % only.length] === runner;

  test.each(Object.entries(CASES).filter(sized(isSampled, applies)))("%s", async (name, given) => {
    await using stack = new AsyncDisposableStack();
    const queues = Object.entries(given.queues)
      .filter(applies)
      .map(([name, one]) => ({ name, ...one }));
    const origin = await deploy({ ...given, broker, runner, queues, options: forRunner(given.app) }, stack);
    const readable = given.token ? [] : queues;
    const prints = forRunner(given.prints) ?? "";

    await settles(() => wrongInApi(origin, readable));
    expect((await fetch(`${origin}/health`)).status).toBe(given.health ?? 200);
    const texts = [
      forRunner(given.title) ?? "",
      prints,
      ...queues.flatMap((one) => one.shows ?? one.says ?? []),
    ];
    if (usesBrowser) await expectOnPage(origin, texts, `${broker} ${runner} ${name}`);
    // A Worker stores its schedules after its first request, so they come due even without a cron.
    for (const one of queues.filter(({ every, owner }) => every && !owner && runner !== "worker")) {
      const read = async () => (await fetch(`${origin}/v1/queues/${one.name}/schedules`)).json();
      await eventually(read, ({ schedules }) => schedules.length === 1);
    }

    // The doctor comes last, because its request pokes the objects.
    let findings = [];
    await settles(async () => {
      findings = await doctor(origin);
      return wrongInDoctor(findings, readable);
    });
    expect(findings.map(textOf).join()).toContain(prints);
    const isRaised = (status) => status === "warning" || status === "failed";
    expect(findings.map(({ status }) => status).filter(isRaised)).toEqual(
      given.token ? ["failed"] : queues.map(statusOf).filter(isRaised),
    );
    if (queues.some(({ cause, late, owner }) => cause && late && !owner))
      expect(textOf(findings.find(({ check }) => check === "drains"))).not.toContain("empty");
  });
});
