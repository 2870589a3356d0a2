/** Many chats fit into Upstash, whose limit is 100 MB for each key. The short size scales that limit down. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { chat } from "../../../src/integrations/ai/mod.ts";
import { redisForFile } from "../../support/redis_fixture.ts";
import { sized } from "../../support/sized.ts";
import { upstashForFile } from "../../support/upstash_model.ts";
import { scripted } from "./model.ts";

const redis = redisForFile();
const upstash = upstashForFile(redis);

const CHATS = sized(20, 5_000);
/** A lease holds whole runs, so few may run at once under a small limit. */
const AT_ONCE = sized(2, 10);
const TURNS = 20;
const MAX_KEY_BYTES = CHATS * 20_000;
const SIZES = `local all, largest = 0, 0
for _, key in ipairs(redis.call('KEYS', '*')) do
  local bytes = redis.call('MEMORY', 'USAGE', key, 'SAMPLES', 0)
  all, largest = all + bytes, math.max(largest, bytes)
end
return {all, largest}`;

test(
  `${CHATS} chats of twenty 2 kB turns go on under the limit of a key`,
  async () => {
    upstash.refuse({ kind: "bytes", bytes: MAX_KEY_BYTES });
    let answers = 0;
    const model = scripted(function* ({ said }) {
      answers += 1;
      yield said.padEnd(2_000, ".");
    });
    const chats = queue("chats").workflow(chat({ model }));
    const logs: string[] = [];
    const jobs = createJobs({
      queues: [chats],
      broker: () => upstash.connect(),
      log: (level, message) => void (level === "error" && logs.push(message)),
    });
    async function say(ids: string[], turns: number[]) {
      const wanted = answers + ids.length * turns.length;
      model.doStreamCalls.length = 0;
      for (const turn of turns) {
        const send = (id: string) => {
          const message = { id: `${turn}`, role: "user", parts: [{ type: "text", text: `${id} ${turn}` }] };
          return jobs.send(chats, id, "message", message, { start: { body: {} } });
        };
        await Promise.all(ids.map(send));
      }
      while (answers < wanted && logs.length === 0) await jobs.drain({ budget: { maxWait: 0 } });
      expect([answers, logs]).toEqual([wanted, []]);
    }
    const range = (from: number, length: number) => Array.from({ length }, (_, n) => from + n);

    for (let first = 0; first < CHATS; first += AT_ONCE) {
      const ids = range(first, AT_ONCE).map((n) => `chat-${n}`);
      for (const from of [0, TURNS / 2]) await say(ids, range(from, TURNS / 2));
    }
    const [all, largest] = (await redis.server.command("EVAL", SIZES, "0")) as [number, number];
    console.log(`${CHATS} chats: ${all} bytes in all, ${largest} in the largest key`);
    expect(all).toBeGreaterThan(3 * MAX_KEY_BYTES);
    expect(largest).toBeLessThan(MAX_KEY_BYTES);

    await say(["chat-0"], [TURNS]);
    const prompt = JSON.stringify(model.doStreamCalls[0]?.prompt);
    expect([...prompt.match(/(?<=chat-0 )\d+(?=\.)/g)!]).toEqual(range(0, TURNS).map(String));
    await jobs.close();
  },
  sized(120_000, 3_600_000),
);
