/**
 * Lets a program's arguments choose some of its cases.
 *
 * @module
 */

/**
 * Returns the members of each list that `words` names, or the whole list if it names none of them.
 *
 * @throws {Error} if a word is in no list.
 */
export function choose<const Lists extends readonly (readonly string[])[]>(
  words: readonly string[],
  ...lists: Lists
): { [At in keyof Lists]: Lists[At][number][] } {
  const known = (lists as readonly (readonly string[])[]).flat();
  const unknown = words.find((word) => !known.includes(word));
  if (unknown !== undefined) throw new Error(`Unknown case "${unknown}". Use some of ${known.join(", ")}`);
  return lists.map((list) => {
    const named = list.filter((word) => words.includes(word));
    return named.length > 0 ? named : list;
  }) as never;
}
