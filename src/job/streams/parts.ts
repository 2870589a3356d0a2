/**
 * A stream is stored as one text. A value in it is its JSON between two marks. The browser client imports
 * this file too.
 *
 * @module
 */

/** Unicode reserves this character for internal use. Where text has it anyway, it is doubled. */
const MARK = "\uffff";

export type StreamPart<Value = unknown> =
  { readonly type: "text"; readonly text: string } | { readonly type: "value"; readonly value: Value };

export interface StoredPart {
  readonly part: StreamPart;
  readonly stored: string;
}

export function storedText(text: string): string {
  return text.replaceAll(MARK, MARK + MARK);
}

export function storedJson(json: string): string {
  return MARK + json.replaceAll(MARK, "\\uffff") + MARK;
}

/**
 * Returns the parts of a stored text. No text part follows another.
 *
 * @param isCut true if the text may end within a value, which is then left out.
 */
export function partsOf(text: string, isCut = false): StoredPart[] {
  const parts: StoredPart[] = [];
  for (const [stored, json, end] of text.matchAll(/\uffff([^\uffff]*)(\uffff?)|[^\uffff]+/g)) {
    if (end === "" && isCut) break;
    const part = partOf(stored, end ? json : undefined);
    const last = parts.at(-1);
    if (part.type === "text" && last?.part.type === "text")
      parts.splice(-1, 1, {
        part: { ...part, text: last.part.text + part.text },
        stored: last.stored + stored,
      });
    else parts.push({ part, stored });
  }
  return parts;
}

function partOf(stored: string, json: string | undefined): StreamPart {
  if (!json) return { type: "text", text: json === "" ? MARK : stored };
  try {
    return { type: "value", value: JSON.parse(json) };
  } catch {
    // A stored text may contain the mark unescaped.
    return { type: "text", text: stored };
  }
}
