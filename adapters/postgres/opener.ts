import type { QueueSettings } from "../../src/broker.ts";
import { absentError } from "../kit/checked_queue.ts";
import type { PostgresConnection, ServerState } from "./connection.ts";

/** Opens each queue of a list. Only Neon has the setting `neon.timeline_id`. */
const OPEN = `(
  select json_agg(o.reply::json order by n)::text as replies,
    current_setting('neon.timeline_id', true) as neon
  from jsonb_array_elements($1::text::jsonb) with ordinality q (args, n), eddy.open(args->>'name', args) o
) opened`;

interface Row {
  readonly replies: string;
  readonly neon: string | null;
}

/** The reply of the database's function `open`. */
interface Opened extends ServerState {
  readonly isAbsent: boolean;
  readonly memo: string | null;
}

interface Request extends QueueSettings {
  readonly name: string;
}

interface Batch {
  readonly requests: Request[];
  readonly replies: Promise<ReadonlyMap<Request, Opened>>;
}

/** Opens queues and checks the server. Over HTTP, queues that are opened together share one request. */
export class QueueOpener {
  readonly #connection: PostgresConnection;
  #batch: Batch | undefined;

  constructor(connection: PostgresConnection) {
    this.#connection = connection;
  }

  /** Opens a queue and returns its memo. */
  async open(name: string, settings: QueueSettings): Promise<string | undefined> {
    const request = { ...settings, name };
    const replies = await (this.#connection.isHttp ? this.#sendSoon(request) : this.#send([request]));
    const { isAbsent, memo } = replies.get(request) as Opened;
    if (isAbsent) throw absentError("postgres", name);
    return memo ?? undefined;
  }

  #sendSoon(request: Request): Batch["replies"] {
    if (this.#batch === undefined) {
      const requests: Request[] = [];
      const replies = Promise.resolve().then(() => {
        this.#batch = undefined;
        return this.#send(requests);
      });
      this.#batch = { requests, replies };
    }
    this.#batch.requests.push(request);
    return this.#batch.replies;
  }

  async #send(requests: readonly Request[]): Promise<ReadonlyMap<Request, Opened>> {
    // All workers lock queues in the same order, so they cannot deadlock.
    const sorted = requests.toSorted((a, b) => Number(a.name > b.name) - Number(a.name < b.name));
    const args = sorted.map(({ name, create = true, rules }) => ({ name, create, rules }));
    const timeoutMs = Math.min(...sorted.map((one) => one.requestTimeoutMs));
    const row = await this.#connection.run<Row>(
      "open",
      timeoutMs,
      OPEN,
      [JSON.stringify(args)],
      ["replies", "neon"],
    );
    const replies: Opened[] = JSON.parse(row.replies);
    this.#connection.checkServer(replies[0] as Opened, Boolean(row.neon));
    return new Map(sorted.map((request, n) => [request, replies[n] as Opened]));
  }
}
