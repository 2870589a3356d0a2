/**
 * Makes a server's reason for refusing a connection, a login or a plan fit for a message.
 *
 * A server that refuses has run nothing, so it cannot quote a stored job. It can only echo what it was sent.
 *
 * @module
 */

const MAX_LENGTH = 300;

/** Matches a word, a lowercase name or a small number, with its punctuation, but no address or token. */
const PLAIN = /^["'`(]*(?:[A-Z]?[a-z]+(?:[-_./'][a-z]+)*|[A-Z]+|\d{1,4}|-)["'`).,:;!]*$/;

/**
 * Returns the plain words of a refusal's text that were not sent, and `…` in place of all else.
 *
 * @param sent the request's data and its credentials, in any order.
 */
export function refusalReason(text: string, sent: string): string {
  // An echo may be cut in the middle of a word. But most short words are part of a longer one.
  const wasSent = (part: string): boolean =>
    part.length > 3 ? sent.includes(part) : new RegExp(`(?<![A-Za-z])${part}(?![A-Za-z])`).test(sent);
  const words = text.slice(0, MAX_LENGTH).trim().split(/\s+/);
  return words
    .map((word) => (PLAIN.test(word) && !word.match(/[A-Za-z]+|\d+/g)?.some(wasSent) ? word : "…"))
    .join(" ")
    .replace(/\u2026(?: \u2026)+/g, "…")
    .replace(/\.$/, "");
}
