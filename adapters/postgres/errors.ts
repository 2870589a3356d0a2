/**
 * Turns the errors of any client into those that callers of a broker see. The text of a client's error may
 * quote a job, so only its code is shown.
 *
 * @module
 */
import { BrokerError, BrokerRefusedError } from "../kit/core.ts";

/** The cures for errors that stay however often a request is sent. */
const REFUSED: Readonly<Record<string, string>> = {
  "28000": "the server refuses the user. Check the client's user and the server's pg_hba.conf",
  "28P01": "the server refuses the password. Correct it",
  "3D000": "the database does not exist. Create it, or correct its name",
  "42601": "the schema's name is a keyword of SQL. Choose another one",
  "42939": "the schema's name begins with pg_, which Postgres reserves. Choose another one",
  "42501":
    "the user lacks a right. It must own Eddy's schema, or be allowed to use it, its tables and its sequences",
};

const NO_NAMES = ": its pooler does not support named statements. Set prepare: false in your client";

/** The causes of errors that may pass. */
const CAUSES: Readonly<Record<string, string>> = {
  "25006": ": it is read-only, like a replica",
  "26000": NO_NAMES,
  "42P05": NO_NAMES,
  "53100": ": its disk is full",
  "53300": ": it has too many connections",
  "57014": ": its statement_timeout is too short",
};

/** Errors after which a statement may have been committed. */
const UNSURE = /^(?:08|57P|58|XX)/;

/** Returns the error of the client below Drizzle or Prisma, which wrap it. */
function innermost(error: unknown): { readonly code?: unknown; readonly errno?: unknown } {
  const { cause, meta } = Object(error);
  const inner = meta?.driverAdapterError ?? cause;
  return inner === undefined ? Object(error) : innermost(inner);
}

/** Returns the five characters with which Postgres names an error. `Bun.sql` has them in `errno`. */
export function sqlState(error: unknown): string | undefined {
  const { code, errno } = innermost(error);
  return [code, errno].map(String).find((text) => /^(?=.*\d)[0-9A-Z]{5}$/.test(text));
}

export function schemaTooOld(verb: string, what: string): BrokerRefusedError {
  const text = `Cannot store ${what}: the Postgres schema is too old. Run Eddy once as the schema's owner`;
  return new BrokerRefusedError("postgres", verb, text);
}

export function brokerError(verb: string, error: unknown): BrokerError {
  if (error instanceof BrokerError) return error;
  const state = sqlState(error);
  if (state === undefined) {
    const code = String(innermost(error).code);
    const shown = /^[A-Z][A-Z_]{2,60}$/.test(code) ? ` (${code})` : "";
    return new BrokerError("postgres", verb, `Cannot ${verb}: the connection to Postgres failed${shown}`);
  }
  const refused = REFUSED[state];
  if (refused !== undefined) return new BrokerRefusedError("postgres", verb, `Cannot ${verb}: ${refused}`);
  const message = `Cannot ${verb}: Postgres answered with the error ${state}${CAUSES[state] ?? ""}`;
  return new BrokerError("postgres", verb, message, { unchanged: !UNSURE.test(state) });
}
