/** Returns bytes as pairs of lower-case hex digits, with `separator` between the pairs. */
export function toHex(bytes: Uint8Array, separator = ""): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(separator);
}
