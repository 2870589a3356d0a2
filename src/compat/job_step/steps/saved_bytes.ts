/**
 * Saves the binary data in a step's result as base64, and gives it its class back.
 *
 * @module
 */

import { builtInClassOf } from "../../../define/json_losses.ts";
import { fromBase64, toBase64 } from "../../../util/base64.ts";

/** These two are missing from some runtimes. */
declare const Buffer: { from(buffer: ArrayBuffer): Uint8Array } | undefined;
declare const Float16Array: View | undefined;

type View = new (buffer: ArrayBuffer) => ArrayBufferView;

const VIEWS: readonly View[] = [
  ...[DataView, Int8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array],
  ...[Float32Array, Float64Array, BigInt64Array, BigUint64Array],
  ...(typeof Float16Array === "undefined" ? [] : [Float16Array]),
];

interface SavedBytes {
  readonly class: string;
  readonly base64: string;
  /** The fields of a `Blob` or `File`. */
  readonly blob?: { readonly type: string; readonly name?: string; readonly lastModified?: number };
}

/** @param blobs the contents of blobs. One that is missing is saved as empty. */
export function saveBytes(
  value: ArrayBufferLike | ArrayBufferView | Blob,
  blobs: ReadonlyMap<Blob, ArrayBuffer | undefined>,
): SavedBytes {
  if (value instanceof Blob) {
    const { type, name, lastModified } = value as File;
    return {
      ...saveBytes(blobs.get(value) ?? new ArrayBuffer(0), blobs),
      blob: { type, name, lastModified },
    };
  }
  if (!ArrayBuffer.isView(value)) return { class: "ArrayBuffer", base64: toBase64(new Uint8Array(value)) };
  const base64 = toBase64(new Uint8Array(value.buffer, value.byteOffset, value.byteLength));
  return { class: value.constructor.name === "Buffer" ? "Buffer" : builtInClassOf(value), base64 };
}

export function restoreBytes({ class: name, base64, blob }: SavedBytes): unknown {
  const buffer = fromBase64(base64).buffer as ArrayBuffer;
  if (blob !== undefined)
    return blob.name === undefined ? new Blob([buffer], blob) : new File([buffer], blob.name, blob);
  if (name === "ArrayBuffer") return buffer;
  if (name !== "Buffer")
    return new (VIEWS.find((view) => view.name === name) ?? (Uint8Array as View))(buffer);
  const bytes = typeof Buffer === "undefined" ? new Uint8Array(buffer) : Buffer.from(buffer);
  // Handlers may read the fields of a Buffer's JSON.
  return Object.defineProperties(bytes, { type: { value: name }, data: { get: () => [...bytes] } });
}
