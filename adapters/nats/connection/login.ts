/**
 * Checks the login options and passes them to the client library. This happens when the broker is created,
 * because an invalid seed would later look like a server that is down or that refuses the user.
 *
 * @module
 */

import type { Authenticator } from "nats.ws";
import * as v from "valibot";
import { fromBase64Url } from "../../kit/core.ts";
import { textThat } from "../../kit/options.ts";
import { nats } from "./library.ts";
import { type NkeySignature, signNonce } from "./nkey_signature.ts";

/** One of these logins, or none if the server needs none. */
export interface LoginOptions {
  /** A token. */
  readonly token?: string | undefined;
  /** A user and a password. */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** The seed of an nkey (`SU…`). */
  readonly nkeySeed?: string | undefined;
  /** The text of a credentials file (JWT and seed). */
  readonly credentials?: string | undefined;
}

/**
 * Catches a line break that was read with a secret's file. The server would only say that the login is wrong.
 */
const isTrimmed = (text: string): boolean => text === text.trim();
const TRIMMED = "without white space at its beginning or end";
const WORD = textThat((text) => text !== "" && isTrimmed(text), `a text that is not empty, ${TRIMMED}`);

/** The schema of each login option. */
export const LOGIN_SCHEMAS = {
  token: v.optional(WORD),
  user: v.optional(WORD),
  // A user may have an empty password.
  password: v.optional(textThat(isTrimmed, `a text ${TRIMMED}`)),
  nkeySeed: v.optional(
    v.pipe(WORD, v.check(isUserSeed, "the intact seed of a user's nkey, which begins with SU")),
  ),
  credentials: v.optional(
    textThat(
      (text) => readCredentials(text) !== undefined,
      "the text of a credentials file with a JWT and a seed, not its path",
    ),
  ),
} satisfies Record<keyof LoginOptions, v.GenericSchema>;

/** True if the options hold one whole login, or none. */
export function hasAtMostOneLogin({ token, user, password, nkeySeed, credentials }: LoginOptions): boolean {
  const logins = [token, user, nkeySeed, credentials].filter((login) => login !== undefined);
  return logins.length <= 1 && (user === undefined) === (password === undefined);
}

/** The key of a private option, for a login that comes from variables. */
export const LOGIN_SOURCE: unique symbol = Symbol("eddy.loginSource");

export interface LoginSource {
  /** Returns the message for a refused login, which names the variables. */
  refusal(expiredAt: string | undefined): string;
  /** Reads the credentials file again. Returns undefined if it is unusable. Never rejects. */
  readonly reread?: () => Promise<Login | undefined>;
}

export interface WithLoginSource {
  readonly [LOGIN_SOURCE]?: LoginSource;
}

export interface Login {
  /** Returns the date on which the JWT expired, or undefined if it has not. */
  readonly expiredAt?: () => string | undefined;
  readonly authenticator: Authenticator;
  /** Call with the server's first message, and wait before the library reads it. Never rejects. */
  readonly prepare?: (info: ArrayBuffer) => Promise<void>;
}

/** Returns the login from checked options, or undefined if there is none. */
export function readLogin(options: LoginOptions): Login | undefined {
  const { token, user, password, nkeySeed, credentials } = options;
  if (token !== undefined) return { authenticator: nats.tokenAuthenticator(token) };
  if (user !== undefined) return { authenticator: nats.usernamePasswordAuthenticator(user, password ?? "") };
  if (nkeySeed !== undefined) return signingLogin(nkeySeed);
  return credentials === undefined ? undefined : readCredentials(credentials);
}

/** Its signature has 86 characters. Dashes after those belong to the next line. */
const JWT = /eyJ[\w-]+\.[\w-]+\.[\w-]{1,86}/;
const SEEDS = /SU[A-Z2-7]{56}/g;

/**
 * Returns the login from the text of a credentials file, or undefined if it has no JWT and seed. Both are found
 * by their shapes, because a variable often loses its line breaks.
 */
export function readCredentials(text: string): Login | undefined {
  const jwt = JWT.exec(text)?.[0];
  const seed = text.match(SEEDS)?.find(isUserSeed);
  return jwt && seed ? signingLogin(seed, jwt) : undefined;
}

/**
 * Returns a login that signs the server's nonce. The library wants the signature synchronously, so `prepare`
 * makes it beforehand. If that fails, the library signs, which takes much longer.
 */
function signingLogin(seed: string, jwt?: string): Login {
  const byLibrary = nats.nkeyAuthenticator(bytesOf(seed));
  let prepared: { readonly nonce: string; readonly signature: NkeySignature } | undefined;
  return {
    expiredAt: () => expiredAt(jwt),
    async prepare(info) {
      try {
        const nonce = /"nonce":"([\w-]+)"/.exec(new TextDecoder().decode(info))?.[1];
        if (nonce !== undefined) prepared = { nonce, signature: await signNonce(seed, nonce) };
      } catch {
        // The runtime has no Ed25519, or the message is not binary.
      }
    },
    authenticator(nonce) {
      const signature = prepared && prepared.nonce === nonce ? prepared.signature : byLibrary(nonce);
      return jwt === undefined ? signature : { ...signature, jwt };
    },
  };
}

function expiredAt(jwt = ""): string | undefined {
  try {
    const [, claims = ""] = jwt.split(".");
    const endMs = 1_000 * JSON.parse(new TextDecoder().decode(fromBase64Url(claims))).exp;
    return endMs > 0 && endMs <= Date.now() ? new Date(endMs).toISOString() : undefined;
  } catch {
    return undefined;
  }
}

/** True if the text is a user's seed with the right checksum. */
export function isUserSeed(text: string): boolean {
  if (!/^SU[A-Z2-7]{56}$/.test(text)) return false;
  try {
    nats.nkeys.fromSeed(bytesOf(text));
    return true;
  } catch {
    return false;
  }
}

function bytesOf(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}
