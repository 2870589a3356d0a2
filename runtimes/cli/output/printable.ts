/**
 * Makes text from outside safe to print on a terminal.
 *
 * @module
 */

/** Escapes control characters, and characters that change the writing direction. */
export function printable(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is escaped.
  return text.replace(/[\x00-\x08\x0a-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g, escaped);
}

/** Returns a value as JSON that is safe to print, and still valid. */
export function printableJson(value: unknown): string {
  return JSON.stringify(value).replace(/[^ -~]/g, (char) => printable(char).replace("\\x", "\\u00"));
}

function escaped(char: string): string {
  if (char === "\n") return "\\n";
  const code = char.charCodeAt(0).toString(16);
  return code.length > 2 ? `\\u${code.padStart(4, "0")}` : `\\x${code.padStart(2, "0")}`;
}

/** Returns a text as one word for a POSIX shell. Characters that cannot be printed are written as bytes. */
export function shellWord(text: string): string {
  if (/^[\w@%+:,./-][\w@%+:,./=-]*$/.test(text)) return text;
  if (printable(text) === text && !text.includes("\t")) return `'${text.replaceAll("'", "'\\''")}'`;
  const bytes = Array.from(new TextEncoder().encode(text), (byte) => {
    const char = String.fromCharCode(byte);
    return /[\w ]/.test(char) ? char : `\\${byte.toString(8).padStart(3, "0")}`;
  });
  return `$'${bytes.join("")}'`;
}

/** Returns the first 100 characters of a value or an error. */
export function shortened(text: string): string {
  return text.length > 100 ? `${text.slice(0, 100).toWellFormed()}…` : text;
}

/** The latest time that a Date can hold, in Unix milliseconds. */
const FARTHEST_MS = 8.64e15;

/** Returns a time in Unix milliseconds as text. */
export function shownMoment(unixMs: number): string {
  return Math.abs(unixMs) <= FARTHEST_MS ? new Date(unixMs).toISOString() : `at Unix time ${unixMs} ms`;
}
