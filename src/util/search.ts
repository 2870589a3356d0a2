import type { PeekedJob } from "../broker.ts";

/** The fields of a job that a search looks at. */
type Searched = { readonly [Field in "id" | "key" | "error"]?: PeekedJob[Field] | undefined };

/**
 * Returns a function that is true for jobs whose id, key or error contains the text. See
 * `PeekOptions.search`.
 */
export function searchFor(text: string): (job: Searched) => boolean {
  if (text === "") return () => true;
  const wanted = lowerCase(text);
  return ({ id, key, error }) =>
    [id, key, error].some((field) => field !== undefined && lowerCase(field).includes(wanted));
}

/** Returns a text with its ASCII letters in lower case. Engines do not change other letters either. */
export function lowerCase(text: string): string {
  return text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}
