/** Ways in which handlers combine steps with loops, races and error handling. */
import { expect, test } from "bun:test";
import { noStrayRejections } from "../../../support/world.ts";
import { fail, failOnce, type Handler, run } from "./run.ts";

noStrayRejections();

const abc = ["a", "b", "c"];
class ApiError extends Error {
  #kind = "declined";
  get kind() {
    return this.#kind;
  }
}
class Declined extends Error {}

/** Each handler, with its effects over all attempts. */
const PATTERNS: Record<string, [Handler, unknown[]]> = {
  "steps started first and awaited later": [
    async (job, out, sleep) => {
      const [a, b] = [job.step("a", () => sleep(30)), job.step("b", () => failOnce(job))];
      await a;
      await b;
      out.push("end");
    },
    ["end"],
  ],
  "a step that is never awaited": [
    async (job, out) => {
      void job.step("a", () => failOnce(job) || out.push("a"));
    },
    ["a"],
  ],
  "race with a long timer": [
    async (job, out, sleep) => {
      const quote = await Promise.race([job.step("quote", () => sleep(5_010).then(() => 1)), sleep(5_000)]);
      const answer = quote ? "accept" : "reject";
      await job.step(answer, () => sleep(100).then(() => out.push(answer)));
      failOnce(job);
    },
    ["reject"],
  ],
  "a branch pauses for over a second": [
    async (job, out, sleep) => {
      const [, ...r] = await Promise.all([
        sleep(1200).then(() => job.step("ping", () => 1)),
        ...abc.map(async (u, i) => {
          await job.step("load", () => sleep(1900 - 200 * i));
          return job.step("save", () => u);
        }),
      ]);
      failOnce(job);
      out.push(...r);
    },
    abc,
  ],
  "log step, then an error of its own": [
    async (job, out) => {
      try {
        await job.step("charge", () => {
          failOnce(job);
          out.push("charged");
        });
      } catch (e) {
        await job.step("alert", () => 1);
        throw new Error(`Charge failed: ${(e as Error).message}`);
      }
    },
    ["charged"],
  ],
  "log step, then job.retry": [
    async (job, out) => {
      try {
        await job.step("charge", () => {
          failOnce(job);
          out.push("charged");
        });
      } catch {
        await job.step("alert", () => 1);
        job.retry({ delayMs: 10 });
      }
    },
    ["charged"],
  ],
  "loop counts failures, finally awaits": [
    async (job, out, sleep) => {
      let failed = 0;
      try {
        for (const u of abc)
          await job
            .step(`send ${u}`, () => {
              u === "a" && failOnce(job);
              out.push(u);
            })
            .catch(() => failed++);
        if (failed) throw new Error(`${failed} failed`);
      } finally {
        await sleep(5);
      }
    },
    ["b", "c", "a"],
  ],
  "allSettled, then an error of its own": [
    async (job, out, sleep) => {
      const all = await Promise.allSettled([
        job.step("mail", () => {
          failOnce(job);
          out.push("mail");
        }),
        job.step("render", () => sleep(20)).then(() => job.step("upload", () => out.push("upload"))),
      ]);
      if (all.some((one) => one.status === "rejected")) throw new Error("some failed");
    },
    ["upload", "mail"],
  ],
  "loop records failures in a step": [
    async (job, out) => {
      let failed = 0;
      for (const u of abc)
        try {
          await job.step(`send ${u}`, () => {
            u === "a" && failOnce(job);
            out.push(u);
          });
        } catch {
          failed++;
          await job.step(`log ${u}`, () => 1);
        }
      if (failed) throw new Error(`${failed} failed`);
    },
    ["b", "c", "a"],
  ],
  "loop throws its first error": [
    async (job, out) => {
      const errors: unknown[] = [];
      for (let n = 0; n < 30; n++)
        await job.step(`send ${n}`, () => failOnce(job)).catch((e) => errors.push(e));
      if (errors.length) throw errors[0];
      out.push("sent");
    },
    ["sent"],
  ],
  "saved error lacks headers": [
    async (job, out) => {
      try {
        await job.step("a", () =>
          fail(
            Object.assign(new Error("429"), {
              response: new Response("", { status: 429, headers: { "retry-after": "1" } }),
            }),
          ),
        );
      } catch (e) {
        const wait = (e as { response: Response }).response.headers.get("retry-after");
        await job.step("b", () => wait);
      }
      await job.step("c", () => failOnce(job));
      out.push("end");
    },
    ["end"],
  ],
  "saved error with a private field": [
    async (job, out) => {
      try {
        await job.step("a", () => fail(new ApiError()));
      } catch (e) {
        if ((e as ApiError).kind !== "declined") throw e;
        await job.step("b", () => 1);
      }
      await job.step("c", () => failOnce(job));
      out.push("end");
    },
    ["end"],
  ],
  "cause keeps its class": [
    async (job, out) => {
      try {
        await job.step("a", () => fail(new Error("x", { cause: new Declined() })));
      } catch (e) {
        await ((e as Error).cause instanceof Declined
          ? job.step("invoice", () => out.push("invoice"))
          : job.step("cancel", () => out.push("cancel")));
      }
      await job.step("c", () => failOnce(job));
    },
    ["invoice"],
  ],
  "race with a short timer": [
    async (job, out, sleep) => {
      const r = await Promise.race([job.step("quote", () => sleep(300).then(() => "quote")), sleep(50)]);
      await (r ? job.step("accept", () => out.push("accept")) : job.step("reject", () => out.push("reject")));
      await job.step("c", () => failOnce(job));
    },
    ["reject"],
  ],
  "a wrapper around all steps is no loop": [
    async (job, out) => {
      const step = (name: string, run: () => unknown) => job.step(name, () => run());
      await step("card", () => {
        failOnce(job);
        out.push("card");
      }).catch(() => step("invoice", () => out.push("invoice")));
      if (job.attempt < 3) job.retry({ delayMs: 10 });
    },
    ["invoice"],
  ],
  "an Error in a result": [
    async (job, out) => {
      const { error } = await job.step("a", () => ({ error: new Error("no") }));
      out.push(error.message);
    },
    ["no"],
  ],
  race: [
    async (job, out, sleep) => {
      out.push(
        await Promise.race([
          job.step("s", () => sleep(200).then(() => out.push("s"))),
          job.step("f", () => "f"),
        ]),
      );
      failOnce(job);
    },
    ["f", "s", "f"],
  ],
  "allSettled and any": [
    async (job, out) => {
      await Promise.allSettled([job.step("a", () => fail())]);
      const r = await Promise.any([job.step("b", () => fail()), job.step("c", () => 3)]);
      await job.step("d", () => failOnce(job));
      out.push(r);
    },
    [3],
  ],
  pool: [
    async (job, out, sleep) => {
      const todo = [0, 1, 2, 3, 4, 5],
        r: number[] = [];
      await Promise.all(
        [0, 1].map(async () => {
          while (todo.length > 0) {
            const n = todo.shift() as number;
            const x = await job.step("get", async () => {
              await sleep((n * 7) % 11);
              n === 3 && failOnce(job);
              return n;
            });
            r[n] = await job.step("put", () => x);
          }
        }),
      );
      out.push(...r);
    },
    [0, 1, 2, 3, 4, 5],
  ],
  "retry loop": [
    async (job, out, sleep) => {
      for (let n = 1; ; n++)
        try {
          return await job.step("a", () => {
            failOnce(job);
            out.push("a");
          });
        } catch (e) {
          if (n === 3) throw e;
          await sleep(5);
        }
    },
    ["a"],
  ],
  "inner parallel": [
    async (job, out, sleep) => {
      out.push(
        ...(await Promise.all(
          abc.map((u, i) =>
            job.step("o", async () => {
              await sleep(20 - 5 * i);
              const r = await job.step("i", () => u);
              failOnce(job);
              return r;
            }),
          ),
        )),
      );
    },
    abc,
  ],
  values: [
    async (job, out) => {
      class Ok {
        ok = true;
        value = undefined;
      }
      const r = [
        await job.step("__proto__", () => new Ok()),
        await job.step("constructor", () => new Date(0)),
        await job.step("", () => "\0\n\ud800"),
      ];
      failOnce(job);
      out.push(...r);
    },
    [{ ok: true }, "1970-01-01T00:00:00.000Z", "\0\n\ud800"],
  ],
  DOMException: [
    async (job, out) => {
      await job
        .step("a", () => fail(new DOMException("late", "TimeoutError")))
        .catch((e) => out.push(`${e} ${e.code} ${typeof e.stack !== "number"}`));
      await job.step("c", () => failOnce(job));
    },
    ["TimeoutError: late 23 true", "TimeoutError: late 23 true"],
  ],
};

test.each(Object.entries(PATTERNS))("%s", async (_, [handler, effects]) => {
  const { seen, dead } = await run(handler);
  expect([seen, dead]).toEqual([effects, undefined]);
});

const SHIFTING: typeof PATTERNS = {
  "loop of two steps, errors collected": [
    async (job, out) => {
      const errors: unknown[] = [];
      for (const u of abc)
        try {
          await job.step("render", () => u === "a" && failOnce(job));
          await job.step("send", () => out.push(u));
        } catch (e) {
          errors.push(e);
        }
      if (errors.length) throw new AggregateError(errors);
    },
    ["b", "c"],
  ],
  "parallel branches with finally": [
    async (job, out, sleep) => {
      const all = await Promise.allSettled(
        abc.map(async (u, i) => {
          let r: unknown;
          try {
            await job.step("work", async () => {
              await sleep(30 * i);
              u === "a" && failOnce(job);
            });
          } finally {
            r = await job.step("audit", () => u);
          }
          return r;
        }),
      );
      for (const one of all) if (one.status === "rejected") throw one.reason;
      out.push(...all.map((one) => one.status === "fulfilled" && one.value));
    },
    [],
  ],
};

test.each(Object.entries(SHIFTING))("shifted numbers are refused: %s", async (_, [handler, effects]) => {
  const { seen, dead } = await run(handler);
  expect([seen, dead]).toEqual([effects, expect.stringContaining("Put an id into the name")]);
});
