/**
 * Sends an enqueue or an exchange, and the exchange that follows it, as one statement.
 *
 * @module
 */
import { BrokerError, BrokerRefusedError } from "../kit/core.ts";
import type { Params } from "./client.ts";

/** The row that a function of the database returns. */
export interface FunctionRow {
  readonly reply: string | null;
  readonly jobs?: string | null;
  readonly bodies?: Uint8Array | null;
}

type PairRow = Required<FunctionRow> & {
  readonly [Name in keyof FunctionRow as `next_${Name}`]-?: Required<FunctionRow>[Name];
};

/** A call that `together` holds back. */
export interface HeldCall {
  readonly name: "enqueue" | "exchange";
  readonly timeoutMs: number;
  readonly params: Params;
  sendAlone(): Promise<FunctionRow>;
  resolve(row: Promise<FunctionRow>): void;
}

/** The members of the class in `connection.ts` that are used here. Importing it would make a cycle. */
interface Connection {
  heldCalls: HeldCall[] | undefined;
  run<T>(
    verb: string,
    timeoutMs: number,
    from: string,
    params: Params,
    columns: readonly string[],
  ): Promise<T>;
}

const CALL =
  "eddy.pair($1::text, $2::text, $3::text::jsonb, $4::bytea, $5::text, $6::text::jsonb, $7::bytea)";
const COLUMNS: readonly (keyof PairRow)[] = [
  "reply",
  "jobs",
  "bodies",
  "next_reply",
  "next_jobs",
  "next_bodies",
];

/** Implements the port's `together`. */
export function sendTogether(connection: Connection, send: () => void): void {
  const calls: HeldCall[] = [];
  connection.heldCalls = calls;
  try {
    send();
  } finally {
    connection.heldCalls = undefined;
    const [first, next] = calls;
    if (first && next?.name === "exchange" && calls.length === 2) sendPair(connection, first, next);
    else for (const call of calls) call.resolve(call.sendAlone());
  }
}

function sendPair(connection: Connection, first: HeldCall, next: HeldCall): void {
  const params = [first.name, ...first.params, ...next.params];
  const row = connection.run<PairRow>(first.name, first.timeoutMs, CALL, params, COLUMNS);
  first.resolve(row);
  next.resolve(
    row.then(
      ({ next_reply: reply, next_jobs: jobs, next_bodies: bodies }) =>
        reply === null ? next.sendAlone() : { reply, jobs, bodies },
      (error: unknown) => {
        // Postgres has rejected the first call, which says nothing about the second.
        if (error instanceof BrokerRefusedError || (error instanceof BrokerError && error.unchanged))
          return next.sendAlone();
        throw error;
      },
    ),
  );
}
