/** One job's stream, from `job.write` to the page, in simulated time. */
import { describe, expect, test } from "bun:test";
import { seededRandom } from "../../../../runtimes/simulated.ts";
import { sendSignal } from "../../../../src/job/waits/signal.ts";
import { type Job, PermanentError, queue, type Run } from "../../../../src/mod.ts";
import { define, drained } from "../../../support/draining.ts";
import { abortOf } from "../../../support/handling.ts";
import { defineWorker } from "../../../support/parts.ts";
import { noStrayRejections, World, type WorldOptions } from "../../../support/world.ts";
import { Reader } from "./reader.ts";

noStrayRejections();

/** Writes a text, one character every 20 ms, and waits until the page can have it. */
type Say = (text: string) => Promise<void>;
const FREE_PLAN = { requests: 50, cpuMs: 10, wallMs: 60_000 };
const LONG = Array.from({ length: 300 }, (_, n) => n).join(" ");

function sayer({ platform }: World, job: Pick<Job, "write">): Say {
  return async (text) => {
    for (const character of text.split("")) {
      job.write(character);
      await platform.sleep(20);
    }
    await platform.sleep(500);
  };
}

async function start(handler: (job: Job, say: Say) => unknown, options: WorldOptions = {}) {
  const world = new World(options);
  await world.add(1, { body: '"private body"' });
  await world.start((job) => handler(job, sayer(world, job)), { backoff: () => 1_000, maxAttempts: 20 });
  return world;
}

async function watch(...args: Parameters<typeof start>) {
  return (await Reader.open(await start(...args))).untilClosed();
}

async function startRun(workflow: (run: Run, say: Say) => unknown, options: WorldOptions = {}) {
  const world = new World(options);
  await world.add(1);
  const runs = queue("work").workflow((run) => workflow(run, sayer(world, run)), { backoff: () => 1_000 });
  await world.startDefinition(defineWorker({ queues: [runs] }));
  return world;
}

async function watchRun(...args: Parameters<typeof startRun>) {
  return (await Reader.open(await startRun(...args))).untilClosed();
}

describe("with default options", () => {
  test("text arrives as it is written, then the result, and the EventSource closes", async () => {
    const odd = "\r\n\nevent: done\ndata: 1\n\n\0🎉";
    const page = await watch(async (job, say) => {
      job.progress(0.5);
      await say(LONG + odd);
      job.progress(1);
      job.write("!");
      return { words: 300 };
    });
    expect(page.text).toBe(`${LONG}${odd}!`);
    expect(Math.max(...page.of("text").map((text) => String(text).length))).toBeLessThanOrEqual(12);
    expect([page.of("progress"), page.of("reset"), page.of("done")]).toEqual([
      [0.5, 1],
      [],
      [{ words: 300 }],
    ]);
    expect(page.status).toBe(204);
  });

  test.each<[string, (job: Job) => void, string]>([
    ["text", (job) => job.write("all"), "all"],
    ["empty text", (job) => job.write(""), ""],
    ["progress", (job) => job.progress(1), ""],
  ])("a job with %s can end before the page connects", async (_, report, text) => {
    const world = await start((job) => {
      report(job);
      return 7;
    });
    await world.platform.pass(60_000);
    const page = await (await Reader.open(world)).untilClosed();
    expect([page.text, page.of("done")]).toEqual([text, [7]]);
  });

  test("other jobs are not kept", async () => {
    const page = await watch((job) => job.note("quiet"));
    expect(page.of("failed")).toMatchObject([{ code: "unknown-job" }]);
  });

  test("a failure shows no message, body, note or stack", async () => {
    const page = await watch(async (job) => {
      job.note("private note");
      job.write("public");
      throw new PermanentError("No credit\n    at private.ts:1");
    });
    expect(page.of("failed")).toEqual([{ code: "job-failed", message: "The job has failed" }]);
    expect(page.raw).not.toMatch(/private|credit|\.ts/);
    expect([page.text, page.status]).toEqual(["public", 204]);
  });

  test.each<[string, (job: Job) => unknown, string]>([
    ["no string", (job) => job.write(undefined as never), "expected a string"],
    ["too much text", (job) => job.write("x".repeat(250_000)), "takes 250000 characters"],
  ])("%s is refused", async (_, act, message) => {
    const page = await watch((job) => {
      job.write("x");
      return Promise.try(act, job).catch(String);
    });
    expect(page.of("done")).toEqual([expect.stringContaining(message)]);
  });

  test("a result that is no JSON is reported without its reason", async () => {
    const page = await watch((job) => job.write("x") ?? 1n);
    const message = "The job is done, but its result was not kept";
    expect(page.of("failed")).toEqual([{ code: "result-lost", message }]);
  });

  test.each([
    [4_000, "done"],
    [6_000, "failed"],
  ])("a job that comes %d ms after a token without a job is %s for its page", async (ms, end) => {
    const world = new World();
    await world.start((job) => job.write("x"));
    const page = await Reader.open(world);
    page.isBrokerDown = true;
    await page.pass(ms);
    await world.add(1);
    page.isBrokerDown = false;
    expect((await page.untilClosed()).events.at(-1)?.type).toBe(end);
  });

  test("a job may appear after the page, and its cancellation ends the stream", async () => {
    const world = new World();
    const page = await (await Reader.open(world)).pass(2_000);
    await world.add(1);
    await page.pass(2_000);
    await (await world.engineQueue()).cancel!("job0");
    await page.untilClosed();
    expect(page.events.map(({ type }) => type)).toEqual(["state", "failed"]);
  });
});

describe("when a job runs again", () => {
  const failsOnce = async (run: Run, say: Say) => {
    await run.step("saved", () => say("intro saved "));
    await run.step("answer", async ({ attempt }) => {
      await say(attempt === 1 ? "wrong" : "right");
      if (attempt === 1) throw new Error("overloaded");
    });
  };

  test("the text of its failed attempt is discarded", async () => {
    const page = await watch(async (job, say) => {
      await say(job.attempt === 1 ? "wrong" : "right");
      if (job.attempt === 1) throw new Error("overloaded");
    });
    expect([page.text, page.of("reset")]).toEqual(["right", [""]]);
  });

  test("a run keeps the text of its finished steps, and sends it again", async () => {
    const page = await watchRun(failsOnce);
    expect([page.text, page.of("reset")]).toEqual(["intro saved right", [""]]);
  });

  test("a page can resume after any event", async () => {
    const world = await startRun(failsOnce);
    const { events } = await (await Reader.open(world)).untilClosed();
    let shown = "";
    for (const { type, data, id } of [{ type: "", data: "", id: "nonsense" }, ...events]) {
      if (type === "text") shown += data;
      if (type === "reset") shown = String(data);
      const page = await Reader.open(world, { lastId: id });
      page.text = shown;
      expect((await page.untilClosed()).text).toBe("intro saved right");
      expect(page.of("reset")).toHaveLength(shown.includes("w") ? 1 : 0);
    }
  });

  test("after a free retry, text that differs is replaced in its place", async () => {
    let calls = 0;
    const page = await watch(async (job, say) => {
      await say(`call ${++calls}, same`);
      if (calls === 1) job.retry({ free: true });
    });
    expect([page.text, page.of("reset").length]).toEqual(["call 2, same", 1]);
  });

  test("a fallback replaces the text of a failed step", async () => {
    const page = await watchRun(async (run, say) => {
      await run
        .step("first", () => say("half").then(() => Promise.reject(new Error("cut off"))), { maxAttempts: 1 })
        .catch(() => run.step("second", () => say("whole")));
    });
    expect([page.text, page.of("reset")]).toEqual(["whole", [""]]);
  });

  test("the text of parallel steps stays as it was mixed", async () => {
    const page = await watchRun(async (run, say) => {
      await Promise.all([run.step("a", () => say("aaa")), run.step("b", () => say("bbb"))]);
      await run.sleep("replay", "5s");
      run.write(".");
    });
    expect([page.text, page.of("reset")]).toEqual(["ababab.", []]);
  });

  test("a worker that goes silent is taken over without repeated text", async () => {
    const world = await start(async (job, say) => {
      await say("intro ");
      await say(job.attempt === 1 ? LONG : "second");
      if (job.attempt === 1) await abortOf(job);
    });
    const page = await (await Reader.open(world)).pass(2_000);
    world.broker.fault = () => "lost";
    await page.pass(40_000);
    expect(page.text).toStartWith("intro 0 1 2");
    world.broker.fault = () => undefined;
    expect((await page.untilClosed()).text).toBe("intro second");
  });

  test("lost and repeated saves never garble the text", async () => {
    const world = await start((_, say) => say(LONG));
    world.broker.fault = ({ nth }) => (["lost", "replyLost", "repeated"] as const)[nth % 5];
    const page = await (await Reader.open(world)).untilClosed();
    expect([page.text, page.of("reset")]).toEqual([LONG, []]);
  });

  test("random failures and lost saves leave the text of one clean run", async () => {
    for (let seed = 150; seed <= 200; seed++) {
      const random = seededRandom(seed);
      let failures = 0;
      // Returns all that it wrote, which differs between attempts.
      const run = async (job: Job, say: Say): Promise<string> => {
        let all = "";
        for (let n = 0; n < 9; n++) {
          const text = ["", "a", "ab", "abc", "b", "ba"][Math.floor(random() * 6)]!;
          await say(text);
          all += text;
          if (random() < 0.15 && failures++ < 5) {
            if (random() < 0.5) throw new Error("overloaded");
            job.retry({ free: true });
            break;
          }
        }
        return all;
      };
      const faults = ["lost", "replyLost", "repeated"] as const;
      const world = await start(run, { lacks: seed % 5 === 0 ? ["append"] : [] });
      world.broker.fault = () => faults[Math.floor(random() * 12)];
      const page = await (await Reader.open(world)).untilClosed();
      expect([seed, ...page.of("done")]).toEqual([seed, page.text]);
    }
  });
});

describe("a run that waits", () => {
  test("repeats neither text nor progress when it wakes", async () => {
    const page = await watchRun(async (run, say) => {
      for (const n of [1, 2, 3]) {
        run.progress(n);
        await run.step("line", () => say(`${n}`.repeat(40)));
        run.write("\n");
        await run.sleep("pause", "20s");
      }
    });
    expect(page.text).toBe([1, 2, 3].map((n) => `${`${n}`.repeat(40)}\n`).join(""));
    expect([page.of("progress"), page.of("reset"), page.of("done")]).toEqual([[1, 2, 3], [], [null]]);
  });

  test("shows only the last attempt of a step with its own retries", async () => {
    let tries = 0;
    const page = await watchRun(async (run, say) => {
      run.write("intro ");
      const answer = async () => {
        await say(`try ${++tries}`);
        if (tries < 3) throw new Error("overloaded");
      };
      await run.step("answer", answer, { maxAttempts: 3, backoff: () => 10_000 });
    });
    expect([page.text, page.of("reset")]).toEqual(["intro try 3", ["", ""]]);
  });

  test.each([{}, FREE_PLAN])("is polled rarely while it sleeps, and on time, with %j", async (limits) => {
    const world = await startRun((run) => run.sleep("hour", "1h").then(() => run.write("awake")), {
      simulated: { limits },
    });
    const page = await (await Reader.open(world)).pass(3_602_000, 500);
    expect(page.text).toBe("awake");
    expect(page.polls.reduce((sum, polls) => sum + polls)).toBeLessThan(170);
  });

  test("shows its answer to a signal within seconds", async () => {
    const world = await startRun(async (run) => run.write(String(await run.waitFor("go"))));
    const page = await (await Reader.open(world)).pass(600_000, 500);
    await sendSignal(await world.engineQueue(), "job0", "go", "gone");
    expect((await page.pass(5_500)).text).toBe("gone");
  });
});

describe("limits", () => {
  test.each([FREE_PLAN, { requests: 50 }, { wallMs: 5_000 }])("a response ends within %j", async (limits) => {
    const page = await watch((_, say) => say(LONG), { simulated: { limits } });
    expect([page.text, page.of("state"), page.of("reset")]).toEqual([LONG, ["held", "done"], []]);
    expect(Math.max(...page.polls)).toBeLessThan(40);
  });

  test("a stream outlasts a broker that is down", async () => {
    const page = await (await Reader.open(await start((_, say) => say(LONG)))).pass(1_000);
    page.isBrokerDown = true;
    await page.pass(10_000);
    page.isBrokerDown = false;
    expect((await page.untilClosed()).text).toBe(LONG);
  });

  test("an open stream ends with its token", async () => {
    const world = await start((_, say) => say(LONG));
    const page = await (await Reader.open(world, { expiresIn: "2s" })).untilClosed();
    expect(page.status).toBe(401);
    expect(page.text.length).toBeWithin(1, 101);
  });

  test("saves grow with the text, and not with its square", async () => {
    const world = await start((_, say) => say(LONG.repeat(4)));
    await world.platform.pass(100_000);
    const saves = world.broker.log.flatMap(({ settle }) => settle.map(({ verdict }) => verdict.saved!));
    expect(saves.join("").length / saves.length).toBeLessThan(150);
  });

  test("a drain with 50 requests streams, and keeps half of them", async () => {
    const world = new World();
    await world.add(1);
    const page = await (await Reader.open(world)).pass(50);
    const definition = define((job) => sayer(world, job)(LONG));
    const { acked, requests } = await drained(world, definition, { budget: { maxRequests: 50 } });
    expect([acked, (await page.untilClosed()).text]).toEqual([1, LONG]);
    expect(requests).toBeLessThan(25);
    expect(page.of("text").length).toBeGreaterThan(10);
  });

  test("a job that needs nearly all requests of a drain loses no attempt to its stream", async () => {
    const world = new World({ simulated: { fetch: async () => new Response() } });
    await world.add(1);
    const handler = async (job: Job) => {
      await sayer(world, job)(LONG);
      for (let n = 0; n < 40; n++) await job.fetch("http://127.0.0.1/");
    };
    const drain = () => drained(world, define(handler, { maxAttempts: 2 }), { budget: { maxRequests: 50 } });
    expect([await drain(), await drain()]).toMatchObject([{ released: 1 }, { acked: 1 }]);
    expect((await (await Reader.open(world)).untilClosed()).text).toBe(LONG);
  });
});
