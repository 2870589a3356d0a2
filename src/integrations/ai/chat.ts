/**
 * A chat as a workflow: it answers one message after the other.
 *
 * @module
 */
import type { ModelMessage, ToolSet } from "ai";
import type { Run } from "../../define/run.ts";
import { StepError } from "../../errors.ts";
import { validateValue, whole } from "../../util/validate.ts";
import { answer } from "./answer.ts";
import { type AnswerOptions, PURPOSE, resolveOptions } from "./options.ts";
import type { ChatChunk, UserMessage } from "./protocol.ts";

export type ChatOptions<Tools extends ToolSet = ToolSet> = AnswerOptions<Tools> & {
  /**
   * The model forgets the oldest turns beyond this many characters of JSON. Default 200,000, at most 300,000.
   */
  readonly maxHistory?: number | undefined;
};

/** The history has to fit into a body of 1 MiB, at three bytes per character. */
const MOST_HISTORY = 300_000;
/** Each delivery replays the journal. It begins anew after this many messages, or characters of answers. */
const JOURNAL = { messages: 25, length: 200_000 } as const;

const ENDS = {
  done: { type: "finish" },
  stopped: { type: "abort" },
  "max-steps": { type: "error", errorText: "The answer has reached its limit of steps" },
  // A provider's own text may name accounts or keys, so only the log has it.
  failed: { type: "error", errorText: "The model could not answer" },
} as const satisfies Record<string, ChatChunk>;

/**
 * Returns a workflow whose runs are chats. A run's body is an object, to which the chat adds the field
 * `history`.
 *
 * @param given the options, or a function that returns them. It is called in each replay, and does no I/O.
 */
export function chat<Tools extends ToolSet, Body = unknown>(
  given: ChatOptions<Tools> | ((run: Run<Body>) => ChatOptions<Tools>),
): (run: Run<Body>) => Promise<never> {
  if (typeof given !== "function") checked(given);
  return async (run) => {
    const [maxHistory, options] = checked(typeof given === "function" ? given(run) : given);
    const turns = [...((run.body as { history?: ModelMessage[][] } | null)?.history ?? [])];
    let length = turns.reduce((sum, turn) => sum + lengthOf(turn), 0);
    for (
      let [received, added] = [0, 0];
      received < JOURNAL.messages && added < JOURNAL.length;
      received += 1
    ) {
      const next = await run.race({
        message: run.receive<UserMessage>("message"),
        // These two have come too late, and must not reach the next answer.
        stop: run.receive("stop"),
        approval: run.receive("approval"),
      });
      if (next.winner !== "message") continue;
      run.write({ type: "user", message: next.value } satisfies ChatChunk);
      const messages = turns.flat();
      const start = messages.push({ role: "user", content: next.value.parts }) - 1;
      const end = await answer(run, messages, options).catch((error) => {
        if (error instanceof StepError) return "failed" as const;
        throw error;
      });
      run.write(ENDS[end]);
      const turn = messages.slice(start);
      const turnLength = lengthOf(turn);
      const count = turns.push(turn);
      added += turnLength;
      length += turnLength;
      while (length > maxHistory) length -= lengthOf(turns.shift());
      if (turns.length < count)
        run.log.info("The history is full, so the model forgets its oldest turns", {
          turns: count - turns.length,
        });
    }
    return run.continue({ ...run.body, history: turns });
  };
}

function checked<Tools extends ToolSet>(given: ChatOptions<Tools>): [number, AnswerOptions<Tools>] {
  const { maxHistory = 200_000, ...rest } = given;
  const options = rest as unknown as AnswerOptions<Tools>;
  resolveOptions(options);
  return [validateValue("maxHistory", whole(0, MOST_HISTORY), maxHistory, PURPOSE), options];
}

function lengthOf(turn: unknown): number {
  return JSON.stringify(turn).length;
}
