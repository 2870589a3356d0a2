/**
 * Lists jobs with the start of each body. The function `peek` returns only whole bodies, or none.
 *
 * @module
 */
import type { PeekedJob } from "../../src/broker.ts";
import { fromBase64 } from "../kit/core.ts";
import type { PostgresConnection } from "./connection.ts";
import { readPeeked } from "./jobs.ts";

/** The reply's first column has the places. A job that `peek` itself has added has no start yet. */
const WITH_STARTS = `(select reply, (
    select json_object_agg(place, translate(encode(substr(body, 1, $3::text::int), 'base64'), chr(10), ''))
    from eddy.jobs
    where place = any(array(select json_array_elements_text((reply::json->>0)::json)::bigint))
  )::text as starts from eddy.peek($1::text, $2::text::jsonb)) peeked`;

type Row = { readonly reply: string; readonly starts: string | null };

/** @param args the arguments of `peek`. */
export async function peekWithStarts(
  connection: PostgresConnection,
  queue: string,
  args: object,
  bodyBytes: number,
  timeoutMs: number,
): Promise<PeekedJob[]> {
  const sent = { ...args, withBodies: false, ...(connection.isWithin && { isWithin: true }) };
  const params = [queue, JSON.stringify(sent), String(bodyBytes)];
  const row = await connection.run<Row>("peek", timeoutMs, WITH_STARTS, params, ["reply", "starts"]);
  const [columns, starts] = [JSON.parse(row.reply), JSON.parse(row.starts ?? "{}")];
  return readPeeked(columns, null).map((job, n) => ({
    ...job,
    body: fromBase64(starts[columns[0][n]] ?? ""),
  }));
}
