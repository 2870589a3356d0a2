/**
 * A worker whose chat kills its own process at some places, once at each. Runs in the folder of the test.
 *
 * @module
 */
import { appendFileSync, existsSync, writeFileSync } from "node:fs";
import { tool } from "ai";
import { z } from "zod";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { chat } from "../../../src/integrations/ai/mod.ts";
import { call, scripted } from "./model.ts";

async function mayDie(turn: number, place: number): Promise<void> {
  if (turn % 100 !== place || existsSync(`killed-${turn}`)) return;
  writeFileSync(`killed-${turn}`, "");
  // The store and the page get the text that has to be taken back.
  await Bun.sleep(300);
  process.kill(process.pid, "SIGKILL");
}

const model = scripted(async function* ({ said, hasResults }) {
  const turn = Number(said);
  if (hasResults) appendFileSync("events", `read ${turn}\n`);
  yield hasResults ? "Answer " : "Looking";
  await mayDie(turn, hasResults ? 75 : 25);
  yield hasResults ? said : call("look", { turn });
});

const look = tool({
  inputSchema: z.object({ turn: z.number() }),
  async execute({ turn }) {
    appendFileSync("events", `tool ${turn}\n`);
    await mayDie(turn, 50);
    return String(turn).padEnd(20_000, ".");
  },
});

const chats = queue("chats").workflow(chat({ model, tools: { look }, backoff: () => 1 }), { lease: 1_000 });
await createJobs({ queues: [chats], broker: "sqlite:jobs.sqlite", log: () => {} }).start();
