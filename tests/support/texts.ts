/**
 * Finds the texts in Eddy's source that people may read: messages, help and the dashboard's words.
 *
 * @module
 */
import { parseSync, Visitor } from "vite";
import { sources } from "./imports.ts";

export interface Text {
  /** As in `src/errors.ts:12`. */
  readonly place: string;
  /** A template has `…` for each of its values. */
  readonly text: string;
}

export function shippedTexts(): Text[] {
  const shipped = sources.filter(({ path }) =>
    /^(src|adapters|runtimes)\/(?!conformance|.*assets)/.test(path),
  );
  return shipped.flatMap(({ path, text: source }) => {
    const texts: Text[] = [];
    const add = (start: number, text: unknown): void => {
      if (typeof text === "string" && text.trim() !== "")
        texts.push({ place: `${path}:${source.slice(0, start).split("\n").length}`, text });
    };
    new Visitor({
      Literal: ({ start, value }) => add(start, value),
      JSXText: ({ start, value }) => add(start, value),
      TemplateLiteral: ({ start, quasis }) => add(start, quasis.map(({ value }) => value.cooked).join("…")),
    }).visit(parseSync(path, source).program);
    return texts;
  });
}
