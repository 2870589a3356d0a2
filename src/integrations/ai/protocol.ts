/**
 * The types of the data that a chat's page and its run exchange. The browser imports this file too.
 *
 * @module
 */
import type { UIMessageChunk } from "ai";

export interface UserMessage {
  readonly id: string;
  readonly role: "user";
  readonly parts: { readonly type: "text"; readonly text: string }[];
  readonly metadata?: unknown;
}

export interface Approval {
  readonly id: string;
  readonly approved: boolean;
  readonly reason?: string | undefined;
}

/** The body of a POST. The run receives the value under this name, once for each id. */
export type Post =
  | { readonly name: "message"; readonly value: UserMessage }
  | { readonly name: "approval"; readonly value: Approval }
  | { readonly name: "stop"; readonly value: { readonly id: string } };

/**
 * A value in the run's stream. A turn begins with `user`, and ends with `finish`, `abort` or `error`. Plain
 * text in the stream continues the delta before it.
 */
export type ChatChunk = { readonly type: "user"; readonly message: UserMessage } | UIMessageChunk;
