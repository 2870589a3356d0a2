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

/** Matches the ids that Eddy generates: a UUID, or the id of a job that a run has started. */
const GENERATED_ID = /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|run-[\da-z]{22}(?:\.[\da-z]{11})*/gi;
/** A shorter text occurs in generated ids by chance: "404" is in one of 100. */
const MIN_ID_PART = 8;

/** Like {@linkcode searchFor}, for a text that a person typed. A short one is not found in generated ids. */
export function usersSearchFor(text: string): (job: Searched) => boolean {
  const matches = searchFor(text);
  if (text === "" || text.length >= MIN_ID_PART) return matches;
  const chosen = (field: string | undefined): string | undefined => field?.replace(GENERATED_ID, "\0");
  return ({ id, key, error }) => matches({ id: chosen(id), key: chosen(key), error: chosen(error) });
}

/** Returns a text with its ASCII letters in lower case. A broker's search changes no other letters either. */
export function lowerCase(text: string): string {
  return text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}
