/** Faults that messages and streams have had, here or in other products. */
import { expect, spyOn, test } from "bun:test";
import type { Run } from "../../../src/mod.ts";
import { Page } from "../job/streams/page.ts";
import { app, fail } from "./app.ts";

test.each(["returns", "is cancelled"])(
  "a run that %s keeps its unread message for a restart, with a warning",
  async (end) => {
    const one = await app("worker", (run) =>
      run.id === "r" || end === "returns" ? 0 : run.sleep("nap", "1h"),
    );
    await one.platform.run(one.jobs.send(one.runs, "s", "note", 1, { start: { body: null } }));
    await one.after();
    await one.jobs.cancel(one.runs, "s");
    await one.after();
    expect(one.logs).toContain("The run has ended with unread messages. Its record keeps them");
    expect((await one.jobs.find(one.runs, "s"))?.run?.inbox).toMatchObject([{ name: "note", value: 1 }]);
    one.deploy(async (run) => [await run.receive("note", { timeout: 0 })]);
    await one.jobs.restart(one.runs, "s");
    await one.after();
    expect((await one.jobs.find(one.runs, "s"))?.result).toEqual([1]);
  },
);

test.each([undefined, "note"])(
  "a restart from %s remembers received ids, and warns of that",
  async (from) => {
    const one = await app("worker", (run) => (run.id === "r" ? 0 : run.receive("note")));
    const send = (value: string, id: string) =>
      one.platform.run(one.jobs.send(one.runs, "s", "note", value, { id, start: { body: null } }));
    await send("first", "a");
    await one.after();
    await one.jobs.restart(one.runs, "s", from ? { from } : {});
    await one.after();
    await send("retried", "a");
    await one.after();
    expect(one.logs).toEqual([
      "The restart repeats a receive. Send its message again, with a new id",
      "A message repeats an id from before a restart or run.continue, and is dropped",
    ]);
    await send("sent again", "b");
    await one.after();
    expect((await one.jobs.find(one.runs, "s"))?.result).toBe("sent again");
  },
);

test("a message that comes during a drain's last step stays in the record", async () => {
  const one = await app("cron", async (run, { io }) => {
    await run.receive("item", { timeout: 0 });
    await run.step("check out", () => io(500));
  });
  const job = await one.work(60_000, () =>
    one.platform.sleep(200).then(() => one.jobs.send(one.runs, "r", "item", "late")),
  );
  expect(job.run).toMatchObject({ status: "done", inbox: [{ name: "item", value: "late" }] });
});

test("a race refuses to drop a message that an earlier receive has taken", async () => {
  const one = await app("worker", async (run, { io }) => {
    const calls = [run.receive("note"), run.sleep("late", "1s")];
    await run.step("slow", () => io(10_000));
    return run.race(calls);
  });
  const job = await one.work(60_000, () =>
    one.platform.sleep(5_000).then(() => one.jobs.send(one.runs, "r", "note")),
  );
  expect(job.failure?.message).toContain('would drop the message that an earlier run.receive("note")');
});

test("a resume does not repeat what the function wrote after the failure", async () => {
  let isDown = true;
  const one = await app("worker", async (run, { io }) => {
    const [first] = await Promise.allSettled([
      run.step("a", () => isDown && fail(), { maxAttempts: 1 }).then(() => run.write("a")),
      run.step("b", () => io(100)).then(() => run.write("b")),
    ]);
    if (first.status === "rejected") throw first.reason;
  });
  await one.after();
  isDown = false;
  await one.jobs.resume(one.runs, "r");
  await one.after();
  const page = await one.platform.run(new Page().follow(one.broker, one.platform, { sendsEdits: true }));
  expect(page.shown).toBe("ba");
});

test.each(["stop", "cancel"])(
  "a step keeps its text at a %s, also if another step has failed",
  async (end) => {
    const one = await app("worker", async (run, { io }) => {
      run.step("optional", () => fail(), { maxAttempts: 1 }).catch(() => {});
      const saying = run.step("say", ({ signal }) => {
        run.write("text");
        return io(50_000, signal);
      });
      await run.race([saying, run.receive("stop")]);
    });
    await one.work(60_000, async () => {
      await one.platform.sleep(5_000);
      await (end === "stop" ? one.jobs.send(one.runs, "r", "stop") : one.jobs.cancel(one.runs, "r"));
    });
    const page = await one.platform.run(new Page().follow(one.broker, one.platform, { sendsEdits: true }));
    expect(page.shown).toBe("text");
  },
);

test("a look without waiting finds the message that a step has sent in the same millisecond", async () => {
  const one = await app("cron", async (run) => {
    await run.step("send", (): Promise<unknown> => one.jobs.send(one.runs, "r", "note", "mine"));
    return run.receive("note", { timeout: 0 });
  });
  expect((await one.after()).result).toBe("mine");
});

test("a look without waiting finds the message of a sender whose clock is ahead", async () => {
  const one = await app("worker", (run) => run.receive("note", { timeout: 0 }));
  const clock = spyOn(one.platform, "wallNow").mockReturnValue(one.platform.wallNow() + 5_000);
  await one.platform.run(one.jobs.send(one.runs, "r", "note", "early"));
  clock.mockRestore();
  expect((await one.after()).result).toBe("early");
});

test("messages that start a run, or meet its run.continue, arrive once and in order", async () => {
  const one = await app("worker", async (run, { see, io }) => {
    const value = await run.receive("note");
    await run.step("see", () => io(7).then(() => void see(value)));
    return run.continue(null);
  });
  const values = Array.from({ length: 100 }, (_, n) => n);
  await one.work(60_000, async () => {
    for (const n of values) {
      await one.jobs.send(one.runs, "s", "note", n, { start: { body: null } });
      await one.platform.sleep(n % 13);
    }
  });
  expect(one.seen).toEqual(values);
});

test("a blocked run keeps its messages and its text for the code that fits", async () => {
  const code = async (run: Run) => {
    for (const _ of [1, 2]) run.write(await run.receive<string>("note"));
  };
  const one = await app("worker", code);
  await one.platform.run(one.jobs.send(one.runs, "r", "note", "a"));
  await one.after();
  one.deploy(async (run) => {
    run.write("wrong");
    await run.receive("other");
  });
  for (const name of ["note", "other"]) await one.platform.run(one.jobs.send(one.runs, "r", name, "b"));
  expect((await one.after()).run?.status).toBe("blocked");
  one.deploy(code);
  await one.after("1h");
  const page = await one.platform.run(new Page().follow(one.broker, one.platform, { sendsEdits: true }));
  expect(page.shown).toBe("ab");
});
