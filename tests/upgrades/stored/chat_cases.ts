/**
 * The states in which a release leaves the chats of `eddy/ai`.
 *
 * @module
 */
import { jsonSchema, tool } from "ai";
import { same } from "../../../adapters/conformance/assert.ts";
import type { Cut } from "../../../src/integrations/ai/protocol.ts";
import type { Run } from "../../../src/mod.ts";
import { call, scripted } from "../../surfaces/ai/model.ts";
import type { StoredCase } from "./cases.ts";
import { DYING, ID, runCase, type Side } from "./run_case.ts";

/** The model calls the tools that the user names. Then it replies with the first letters of its prompt's roles. */
function workflow(run: Run, side: Side): Promise<never> {
  const { chat, stepOf } = side.queue.version.ai!;
  const model: ReturnType<typeof scripted> = scripted(async function* ({ said, hasResults }) {
    if (!hasResults) return yield* (said.match(/look|refund/g) ?? []).map((name) => call(name));
    if (side.isRelease && said.includes("crash")) {
      yield "<half>";
      await side.streamed(await side.token(), "<half>");
      side.death.abort();
    }
    yield `<${model.doStreamCalls
      .at(-1)
      ?.prompt.map(({ role }) => role[0])
      .join("")}>`;
  });
  const noting = (name: string) =>
    tool({
      inputSchema: jsonSchema<object>({ type: "object" }),
      execute(_, options) {
        side.note(name, stepOf(options));
        return "ok";
      },
    });
  const tools = { look: noting("look"), refund: noting("refund") };
  return chat({ model, tools, toolApproval: { refund: "user-approval" } })(run);
}

async function say(side: Side, text: string, cut?: Cut): Promise<void> {
  const message = {
    id: text,
    role: "user",
    parts: [{ type: "text", text: `<${text}>` }],
    ...(cut && { cut }),
  };
  await side.jobs.send(side.flow, ID, "message", message, { id: text, start: { body: {} } });
  await side.reach("waiting");
}

/** Adds a turn, and checks the texts that a page then gets. */
async function goOn(side: Side, first: string): Promise<void> {
  await say(side, "look again");
  const events = await side.streamed(await side.token(), "<uatauat>");
  same(events.match(/<.*?>/g), [`<${first}>`, "<uat>", "<look again>", "<uatauat>"], "the chat");
}

export const CHAT_CASES: Readonly<Record<string, StoredCase>> = {
  "chat-answering": runCase({
    workflow,
    options: DYING,
    begin: (side) => say(side, "look and crash"),
    finish: (side) => goOn(side, "look and crash"),
    ran: ["look A-0-5", "look A-0-14"],
  }),
  "chat-idle": runCase({
    workflow,
    begin: (side) => say(side, "look"),
    finish: (side) => goOn(side, "look"),
    ran: ["look A-0-5", "look A-0-14"],
  }),
  "chat-approval": runCase({
    workflow,
    begin: (side) => say(side, "look and refund"),
    async finish(side) {
      const [, id] = /"approvalId":"(.+?)"/.exec(await side.streamed(await side.token(), "approvalId"))!;
      await side.jobs.send(side.flow, ID, "approval", { id, approved: true });
      await goOn(side, "look and refund");
    },
    ran: ["look A-0-5", "refund A-0-9, look A-0-18"],
  }),
};

/** The user has replaced the second question, which 0.5.0 first allows. The model must not see that turn again. */
export const EDITED_CHAT: StoredCase = runCase({
  workflow,
  async begin(side) {
    for (const text of ["look", "look here"]) await say(side, text);
    await say(side, "look there", { id: "edit", turns: 1, last: "look here" });
  },
  async finish(side) {
    await say(side, "look again");
    const events = await side.streamed(await side.token(), "<uatauatauat>");
    const last = ["<look there>", "<uatauat>", "<look again>", "<uatauatauat>"];
    same(events.match(/<.*?>/g)?.slice(-4), last, "the chat");
  },
  ran: ["look A-0-0, look A-0-1, look A-0-2", "look A-0-3"],
});
