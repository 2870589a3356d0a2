/**
 * Signs with a user's nkey, through the runtime's Web Crypto. nats.ws computes Ed25519 in JavaScript, which
 * takes several times the processor time that a Worker has on the free plan.
 *
 * An nkey is base32 text of a prefix, 32 bytes of an Ed25519 key, and a checksum.
 *
 * @module
 */

import { fromBase64Url, toBase64 } from "../../kit/core.ts";
import { crc16 } from "../../kit/crc16.ts";

/** The fields of a login that prove who the user is. */
export interface NkeySignature {
  /** The user's public key. */
  readonly nkey: string;
  /** In base64. */
  readonly sig: string;
}

const BASE32 = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/** The bytes before an Ed25519 seed in PKCS #8 (RFC 8410). */
const PKCS8_PREFIX = [48, 46, 2, 1, 0, 48, 5, 6, 3, 43, 101, 112, 4, 34, 4, 32];
/** The byte that makes a public key begin with `U`. */
const USER_PREFIX = BASE32.indexOf("U") << 3;

/** @param seed a valid seed of a user (`SU…`). */
export async function signNonce(seed: string, nonce: string): Promise<NkeySignature> {
  const digits = Array.from(seed, (letter) => BASE32.indexOf(letter));
  const pkcs8 = new Uint8Array([...PKCS8_PREFIX, ...regroup(digits, 5, 8).slice(2, 34)]);
  const key = await crypto.subtle.importKey("pkcs8", pkcs8, "Ed25519", true, ["sign"]);
  const { x = "" } = await crypto.subtle.exportKey("jwk", key);
  const signature = await crypto.subtle.sign("Ed25519", key, new TextEncoder().encode(nonce));
  return { nkey: userNkey(x), sig: toBase64(new Uint8Array(signature)) };
}

function userNkey(base64Url: string): string {
  const bytes = [USER_PREFIX, ...fromBase64Url(base64Url)];
  const checksum = crc16(bytes);
  const digits = regroup([...bytes, checksum & 0xff, checksum >> 8], 8, 5);
  return digits.map((digit) => BASE32[digit]).join("");
}

/** Returns the same bits in groups of another size. Drops the bits that do not fill a last group. */
function regroup(groups: readonly number[], fromBits: number, toBits: number): number[] {
  const regrouped: number[] = [];
  let buffer = 0;
  let bits = 0;
  for (const group of groups) {
    buffer = (buffer << fromBits) | group;
    for (bits += fromBits; bits >= toBits; bits -= toBits)
      regrouped.push((buffer >> (bits - toBits)) & ((1 << toBits) - 1));
  }
  return regrouped;
}
