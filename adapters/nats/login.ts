/**
 * Checks the login options and passes them to the client library. This happens when the broker is created,
 * because an invalid seed would later look like a server that is down or that refuses the user.
 *
 * @module
 */

import type { Authenticator } from "nats.ws";
import { InvalidOptionError } from "../../src/errors.ts";
import { kindOf } from "../../src/util/validate.ts";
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

const FIELDS = ["token", "user", "password", "nkeySeed", "credentials"] as const;

/**
 * Returns the login from the options, or undefined if there is none.
 *
 * @throws {TypeError} when the options are invalid. The message contains none of their values.
 */
export function readLogin(options: LoginOptions): Authenticator | undefined {
  for (const field of FIELDS) {
    const value = options[field];
    if (value === undefined) continue;
    if (typeof value !== "string") refuse(`${field} is ${kindOf(value)}. Pass a text, or leave it out`);
    // A user may have an empty password.
    if (value === "" && field !== "password") refuse(`${field} is empty. Pass a value, or leave it out`);
    // Usually the end of a file's last line. The server would only say that the login is wrong.
    if (field !== "credentials" && value !== value.trim()) {
      refuse(`${field} begins or ends with white space. Remove that`);
    }
  }
  const { token, user, password, nkeySeed, credentials } = options;
  if ((user === undefined) !== (password === undefined)) {
    refuse("only one of user and password is set. Set both or neither");
  }
  if ([token, user, nkeySeed, credentials].filter((way) => way !== undefined).length > 1) {
    refuse("more than one of token, user, nkeySeed and credentials is set. Set only one");
  }
  if (token !== undefined) return nats.tokenAuthenticator(token);
  if (user !== undefined) return nats.usernamePasswordAuthenticator(user, password ?? "");
  if (nkeySeed !== undefined) {
    if (!isUserSeed(nkeySeed)) refuse("nkeySeed is not the seed of a user's nkey, which begins with SU");
    return nats.nkeyAuthenticator(bytesOf(nkeySeed));
  }
  if (credentials === undefined) return undefined;
  return (
    readCredentials(credentials) ??
    refuse("credentials has no JWT and seed. Pass the text of a credentials file, not its path")
  );
}

/** Returns the login from the text of a credentials file, or undefined if it has no JWT and seed. */
export function readCredentials(text: string): Authenticator | undefined {
  // The library expects a plain line end after each line, also after the last one.
  const login = nats.credsAuthenticator(bytesOf(`${text.replaceAll("\r", "")}\n`));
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

function refuse(why: string): never {
  throw new InvalidOptionError(`Cannot use the NATS broker: ${why}`);
}
