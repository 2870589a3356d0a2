/**
 * The conformance cases of Postgres as a Worker. It needs `nodejs_compat`, which the other adapters do not.
 *
 * @module
 */
import postgres from "postgres";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { CELLS } from "./cells.ts";
import { runCell } from "./run_cell.ts";

interface Env {
  readonly HYPERDRIVE: { readonly connectionString: string };
  /** The address that lets time pass for the database. */
  readonly CLOCK: string;
}

export default {
  async fetch(request: Request, { HYPERDRIVE, CLOCK }: Env): Promise<Response> {
    const client = postgres(HYPERDRIVE.connectionString, { onnotice: () => {} });
    const stride = Number(new URL(request.url).searchParams.get("stride"));
    const results = await runCell(CELLS.postgres, stride, {
      connect: () => new PostgresBroker({ client }),
      passMs: async (ms) => {
        await fetch(CLOCK, { method: "POST", body: String(ms) });
      },
      stop: async () => {},
    });
    await client.end();
    return Response.json(results);
  },
};
