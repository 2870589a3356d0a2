import { BrokerError, BrokerRefusedError, rootCause } from "../../kit/core.ts";
import { SqlRefusal, type SqlSource, type SqlTrouble, SqlUnavailable } from "./driver.ts";

/** The message for each kind of error, where users have no file to look after. */
export const TROUBLE_MESSAGES: Readonly<Record<SqlTrouble, string>> = {
  busy: "it is busy",
  full: "the disk is full, or the database has reached its size limit. Free some space",
  io: "reading or writing failed",
  cantopen: "it cannot be opened",
  readonly: "it is read-only",
  corrupt: "it is damaged",
  notadb: "it is not a SQLite database",
  other: "SQLite refused a statement",
};

/** Returns what is wrong, and what users can do. */
export type ExplainTrouble = (trouble: SqlTrouble, verb: string, where: string, error: unknown) => string;

/** Errors that do not go away by retrying. */
const FINAL: ReadonlySet<SqlTrouble> = new Set<SqlTrouble>(["readonly", "corrupt", "notadb"]);

/**
 * Errors after which the transaction never began, or was rolled back by SQLite. After any other failed
 * commit, a crash may still reveal the change.
 */
const UNCHANGED: ReadonlySet<SqlTrouble> = new Set<SqlTrouble>(["busy", "full"]);

/** Verbs with several transactions. The earlier ones took effect. */
const IN_SLICES: ReadonlySet<string> = new Set(["clear", "redrive"]);

/**
 * Returns a driver's error as a `BrokerError`. The message has the verb, the file and what to do. SQLite's
 * own error is the `cause`. Its texts contain no bound values, such as bodies.
 */
export function brokerError(
  verb: string,
  source: SqlSource,
  error: unknown,
  explain?: ExplainTrouble,
): BrokerError {
  const { where, broker = "sqlite" } = source;
  if (error instanceof BrokerError) return error;
  if (error instanceof SqlRefusal)
    return new BrokerRefusedError(broker, verb, said(verb, where, error.message));
  if (error instanceof SqlUnavailable) {
    return new BrokerError(broker, verb, said(verb, where, error.message), { cause: error.cause });
  }
  const trouble = source.trouble(error);
  const kind = FINAL.has(trouble) ? BrokerRefusedError : BrokerError;
  const why = explain?.(trouble, verb, where, error) ?? sentenceOf(trouble, error);
  return new kind(broker, verb, said(verb, where, why), {
    cause: error,
    unchanged: UNCHANGED.has(trouble) && !IN_SLICES.has(verb),
  });
}

/** A Durable Object's limits, such as that of written rows, have no code. Only their text tells them apart. */
function sentenceOf(trouble: SqlTrouble, error: unknown): string {
  const text = trouble === "other" ? rootCause({ cause: error }) : undefined;
  return text ? `${TROUBLE_MESSAGES.other}: ${text}` : TROUBLE_MESSAGES[trouble];
}

function said(verb: string, where: string, why: string): string {
  return `Cannot ${verb === "open" ? "open" : `${verb} on`} ${where}: ${why}`;
}
