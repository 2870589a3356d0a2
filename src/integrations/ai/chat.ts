/**
 * A chat as a workflow: it answers one message after the other.
 *
 * @module
 */
import type { ModelMessage, ToolSet } from "ai";
import type { Run } from "../../define/run.ts";
import { StepError } from "../../errors.ts";
import { invalid, validateValue, whole } from "../../util/validate.ts";
import { Answer } from "./answer.ts";
import { type HistoryTurn, lengthOfTurns, shrunk, trimmed, withoutOpenCalls } from "./history.ts";
import {
  type AnswerOptions,
  type AnswerSettings,
  checkSdkOptions,
  OPTIONS_PURPOSE,
  resolveAnswerOptions,
  type SdkOptions,
} from "./options.ts";
import type { Change, ChatChunk, Sent, UserMessage } from "./protocol.ts";
import type { Waiting } from "./tool_round.ts";

export type ChatOptions<Tools extends ToolSet = ToolSet> = AnswerOptions<Tools> & {
  /**
   * Beyond this many characters of JSON, the model's history is trimmed to half. Default 200,000, at most
   * 300,000.
   */
  readonly maxHistory?: number | undefined;
  /**
   * Returns the SDK's options that differ for one answer. `body` comes from the page, so check it. The function
   * is called in each step of the answer, and may read. If it throws, only that answer fails.
   */
  readonly prepareAnswer?:
    | ((request: {
        readonly body: Readonly<Record<string, unknown>>;
      }) => Partial<SdkOptions<NoInfer<Tools>>> | PromiseLike<Partial<SdkOptions<NoInfer<Tools>>>>)
    | undefined;
};

interface ChatSettings extends AnswerSettings, Pick<ChatOptions, "prepareAnswer"> {
  readonly maxHistory: number;
}

/** A run's body has the turns in this form. The question carries the turn's id. */
type StoredTurn = (ModelMessage & { readonly id?: string | undefined })[];

/** The history has to fit into a body of 1 MiB, at three bytes per character. */
const MAX_HISTORY = 300_000;
/** Each delivery replays the journal. It begins anew after this many messages, or characters of answers. */
const JOURNAL = { messages: 25, length: 200_000 } as const;

const ENDS = {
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
    const settings = checked(typeof given === "function" ? given(run) : given);
    const stored = (run.body as { history?: StoredTurn[] } | null)?.history ?? [];
    const turns = await new Chat(run as Run, settings, stored.map(turnOf)).fillJournal();
    const history = turns.map(({ id, messages }) => messages.map((one, at) => (at ? one : { ...one, id })));
    return run.continue({ ...run.body, history });
  };
}

function checked<Tools extends ToolSet>(given: ChatOptions<Tools>): ChatSettings {
  const { maxHistory = 200_000, prepareAnswer, ...options } = given as unknown as ChatOptions;
  validateValue("maxHistory", whole(0, MAX_HISTORY), maxHistory, OPTIONS_PURPOSE);
  if (prepareAnswer !== undefined && typeof prepareAnswer !== "function")
    throw invalid("prepareAnswer", prepareAnswer, OPTIONS_PURPOSE, "expected a function");
  return { ...resolveAnswerOptions(options), maxHistory, prepareAnswer };
}

function turnOf(stored: StoredTurn): HistoryTurn {
  return { id: stored[0]?.id, messages: withoutOpenCalls(stored.map(({ id: _, ...one }) => one)) };
}

class Chat implements Waiting {
  readonly #run: Run;
  readonly #settings: ChatSettings;
  readonly #waiting: Sent[] = [];
  #turns: HistoryTurn[];
  #received = 0;

  constructor(run: Run, settings: ChatSettings, turns: HistoryTurn[]) {
    this.#run = run;
    this.#settings = settings;
    this.#turns = turns;
  }

  /** Answers until the journal should begin anew, and returns the history. */
  async fillJournal(): Promise<HistoryTurn[]> {
    const run = this.#run;
    let added = 0;
    while (this.#waiting.length > 0 || (this.#received < JOURNAL.messages && added < JOURNAL.length)) {
      const sent = this.#waiting.shift() ?? (await this.#receive());
      if (sent === undefined) continue;
      const { cut, message } = changeOf(sent);
      const last = this.#turns.at(-1)?.id;
      if (cut?.turns && last !== undefined && last !== cut.last) {
        run.write({ type: "refused", cut } satisfies ChatChunk);
        continue;
      }
      if (cut) this.#turns.splice(-(cut.turns ?? Infinity));
      run.write({ type: "user", cut, message } satisfies ChatChunk);
      if (message) added += await this.#answer(message, sent.body ?? {});
      const { maxHistory } = this.#settings;
      if (lengthOfTurns(this.#turns) > maxHistory)
        this.#forget(
          "The history is full, so the model forgets its oldest turns",
          trimmed(this.#turns, maxHistory),
        );
    }
    return this.#turns;
  }

  hasRoom(): boolean {
    return this.#received < 2 * JOURNAL.messages;
  }

  add(sent: Sent): void {
    this.#received += 1;
    this.#waiting.push(sent);
    this.#run.write({ type: "queued", ...changeOf(sent) } satisfies ChatChunk);
  }

  async #receive(): Promise<Sent | undefined> {
    const run = this.#run;
    this.#received += 1;
    const next = await run.race({
      message: run.receive<Sent>("message"),
      // These two have come too late, and must not reach the next answer.
      stop: run.receive("stop"),
      approval: run.receive("approval"),
    });
    return next.winner === "message" ? next.value : undefined;
  }

  /** Returns the length of the new turn. */
  async #answer({ id, parts }: UserMessage, body: Record<string, unknown>): Promise<number> {
    const [run, settings] = [this.#run, this.#settings];
    const content = parts.map(({ providerMetadata: providerOptions, ...part }) => {
      const options = providerOptions && { providerOptions };
      if (part.type !== "file") return { ...part, ...options };
      const { url, ...file } = part;
      return { ...file, data: url, ...options };
    });
    const turn: ModelMessage[] = [{ role: "user", content }];
    const after = (losses: number): HistoryTurn[] | undefined =>
      shrunk([...this.#turns, { id, messages: turn }], losses);
    const sdk = async (): Promise<SdkOptions> =>
      checkSdkOptions({ ...(await settings.sdk()), ...(await settings.prepareAnswer?.({ body })) });
    const answer = new Answer(
      run,
      { ...settings, sdk },
      {
        turn,
        waiting: this,
        prompt: (losses) => after(losses)?.flatMap(({ messages }) => messages),
        lose: (losses) => {
          const turns = after(losses) ?? [];
          turn.splice(0, Infinity, ...(turns.pop()?.messages ?? []));
          this.#forget(
            "The history was refused, or a download has failed, so the model forgets some of it",
            turns,
          );
        },
      },
    );
    const end = await answer.finish().catch((error) => {
      if (error instanceof StepError) return "failed" as const;
      throw error;
    });
    const { usage, finishReason } = answer;
    if (end === "done")
      run.write({ type: "finish", messageMetadata: { usage, finishReason } } satisfies ChatChunk);
    else {
      if (usage) run.write({ type: "message-metadata", messageMetadata: { usage } } satisfies ChatChunk);
      run.write(ENDS[end]);
    }
    this.#turns.push({ id, messages: withoutOpenCalls(turn) });
    return JSON.stringify(this.#turns.at(-1)?.messages).length;
  }

  #forget(why: string, left: HistoryTurn[]): void {
    const before = this.#turns;
    this.#run.log.info(why, {
      turns: before.length - left.length,
      charactersLeft: lengthOfTurns(left),
    });
    this.#turns = left;
  }
}

function changeOf({ cut, body: _, ...message }: Sent): Change {
  return { cut, message: "parts" in message ? message : undefined };
}
