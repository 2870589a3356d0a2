/**
 * Runs the model calls and tool calls of the AI SDK as the steps of a workflow. Needs the package `ai`.
 *
 * @example
 * ```ts
 * const chats = queue("chats").workflow(chat({ model, tools }));
 * const route = (request: Request, id: string) => chatResponse(jobs, chats, id, request);
 * ```
 *
 * @module
 */
export { type AnswerEnd, answer } from "./answer.ts";
export { type ChatOptions, chat } from "./chat.ts";
export type { AnswerOptions } from "./options.ts";
export { chatResponse } from "./response.ts";
export { stepOf } from "./tool_call.ts";
