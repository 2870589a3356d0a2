/** Returns a short text that differs when the content does (cyrb53). It protects from nothing. */
export function hashOf(text: string, bytes: Uint8Array = new Uint8Array()): string {
  let one = 0xdeadbeef;
  let two = 0x41c6ce57;
  const add = (code: number) => {
    one = Math.imul(one ^ code, 2_654_435_761);
    two = Math.imul(two ^ code, 1_597_334_677);
  };
  for (let at = 0; at < text.length; at += 1) add(text.charCodeAt(at));
  for (const byte of bytes) add(byte);
  one = Math.imul(one ^ (one >>> 16), 2_246_822_507) ^ Math.imul(two ^ (two >>> 13), 3_266_489_909);
  two = Math.imul(two ^ (two >>> 16), 2_246_822_507) ^ Math.imul(one ^ (one >>> 13), 3_266_489_909);
  return (4_294_967_296 * (2_097_151 & two) + (one >>> 0)).toString(36);
}
