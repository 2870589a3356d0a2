/**
 * Turns the bytes that commands read into text. They must be UTF-8, and may begin with a byte order mark.
 *
 * @module
 */
import { InputError } from "../output/io.ts";

/**
 * @param name names the input in the error: `"Standard input"`, or a file's path.
 * @throws {InputError} if the bytes are not UTF-8.
 */
export function utf8Text(bytes: Uint8Array, name: string): string {
  return strictDecoder(name)(bytes, false);
}

/** Yields the chunks unchanged. Throws an `InputError` in place of the first one that is not UTF-8. */
export async function* onlyUtf8(chunks: AsyncIterable<Uint8Array>, name: string): AsyncIterable<Uint8Array> {
  const decode = strictDecoder(name);
  for await (const chunk of chunks) {
    decode(chunk, true);
    yield chunk;
  }
  decode(new Uint8Array(), false);
}

function strictDecoder(name: string): (bytes: Uint8Array, hasMore: boolean) => string {
  const decoder = new TextDecoder("utf-8", { fatal: true });
  return (bytes, hasMore) => {
    try {
      return decoder.decode(bytes, { stream: hasMore });
    } catch {
      throw new InputError(`${name} is not UTF-8 text. Convert it to UTF-8`);
    }
  };
}
