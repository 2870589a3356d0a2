/**
 * The SDK's own `Chat` as a page, connected to `chatResponse` without a server.
 *
 * @module
 */
import { Chat } from "@ai-sdk/react";
import { getToolName, isToolUIPart, type UIMessage } from "ai";
import { type CreateChatOptions, createChat } from "../../../src/integrations/ai/client.ts";
import { until } from "../../support/until.ts";

// The benchmark of chats takes it from here, since only the tests have this library.
export { Chat };

export function lineOf({ role, parts }: UIMessage): string {
  const texts = parts.flatMap((part) =>
    isToolUIPart(part) ? `[${getToolName(part)} ${part.state}]` : "text" in part ? part.text : [],
  );
  return `${role === "user" ? ">" : "<"} ${texts.join("|")}`;
}

export function openChat(
  route: (request: Request) => Promise<Response>,
  init: Partial<CreateChatOptions> = {},
) {
  const chat = createChat(Chat, {
    ...init,
    url: "http://app.test/chat",
    fetch: (url, init) => route(new Request(url, init)),
  });
  const lines = () => chat.messages.map(lineOf);
  return {
    chat,
    lines,
    say: (text: string) => chat.sendMessage({ text }),
    shows: (text: string) => until(`the page shows ${text}`, () => lines().join("\n").includes(text)),
    /** Returns the ids of the approvals that the page asks for. */
    asked: () =>
      chat.messages
        .flatMap(({ parts }) => parts)
        .flatMap((part) =>
          isToolUIPart(part) && part.state === "approval-requested" ? part.approval.id : [],
        ),
  };
}
