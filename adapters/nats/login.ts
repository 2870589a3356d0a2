/**
 * Checks the login options and passes them to the client library. This happens when the broker is created,
 * because an invalid seed would later look like a server that is down or that refuses the user.
 *
 * @module
 */

import type { Authenticator } from "nats.ws";
import * as v from "valibot";
import { textThat } from "../kit/options.ts";
import { nats } from "./library.ts";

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
 * White space is usually the end of a file's last line. The server would only say that the login is wrong.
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
  nkeySeed: v.optional(v.pipe(WORD, v.check(isUserSeed, "the seed of a user's nkey, which begins with SU"))),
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

/** Returns the login from checked options, or undefined if there is none. */
export function readLogin(options: LoginOptions): Authenticator | undefined {
  const { token, user, password, nkeySeed, credentials } = options;
  if (token !== undefined) return nats.tokenAuthenticator(token);
  if (user !== undefined) return nats.usernamePasswordAuthenticator(user, password ?? "");
  if (nkeySeed !== undefined) return nats.nkeyAuthenticator(bytesOf(nkeySeed));
  return credentials === undefined ? undefined : credentialsLogin(credentials);
}

function credentialsLogin(text: string): Authenticator {
  // The library expects a plain line end after each line, also after the last one.
  return nats.credsAuthenticator(bytesOf(`${text.replaceAll("\r", "")}\n`));
}

/** Returns the login from the text of a credentials file, or undefined if it has no JWT and seed. */
export function readCredentials(text: string): Authenticator | undefined {
  const login = credentialsLogin(text);
  try {
    login("any text to sign");
    return login;
  } catch {
    return undefined;
  }
}

/** True if the text is a user's seed with the right checksum. */
export function isUserSeed(text: string): boolean {
  if (!text.startsWith("SU")) return false;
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
