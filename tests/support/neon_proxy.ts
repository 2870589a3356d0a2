/**
 * Speaks Neon's protocols in front of a PostgreSQL for tests: a statement for each HTTP request, or a
 * connection through a WebSocket.
 *
 * @module
 */
import { connect, type Socket } from "node:net";
import { neonConfig } from "@neondatabase/serverless";
import pg from "pg";
import type { PostgresServer } from "./postgres_server.ts";

/** Neon sends all values as texts. */
const types = { getTypeParser: () => (value: unknown) => value };

export interface NeonProxy {
  /** The number of statements that came by HTTP. */
  readonly requests: number;
  stop(): Promise<void>;
}

/** Starts the proxy, and sends all of Neon's clients in this process to it. */
export function startNeonProxy(server: PostgresServer): NeonProxy {
  let requests = 0;
  const pool = new pg.Pool({ connectionString: server.url });
  const proxy = Bun.serve<Socket>({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request, proxy) {
      if (request.headers.has("upgrade")) {
        proxy.upgrade(request, { data: connect(server.port, "127.0.0.1") });
        return undefined;
      }
      requests += 1;
      const { query: text, params: values } = (await request.json()) as { query: string; params: string[] };
      const statement = { text, values, types, rowMode: "array", queryMode: "extended" };
      try {
        const { fields, rows, command, rowCount } = await pool.query(statement);
        return Response.json({ fields, rows, command, rowCount });
      } catch (error) {
        const { message, code, severity, routine } = error as pg.DatabaseError;
        return Response.json({ message, code, severity, routine }, { status: 400 });
      }
    },
    websocket: {
      open(client) {
        client.data.on("data", (bytes: Buffer) => client.sendBinary(bytes));
        client.data.on("close", () => client.close());
      },
      message: ({ data }, bytes) => void data.write(bytes),
      close: ({ data }) => void data.destroy(),
    },
  });
  neonConfig.fetchEndpoint = `http://127.0.0.1:${proxy.port}/sql`;
  neonConfig.wsProxy = () => `127.0.0.1:${proxy.port}`;
  neonConfig.useSecureWebSocket = false;
  neonConfig.pipelineConnect = false;
  return {
    get requests() {
      return requests;
    },
    async stop() {
      await proxy.stop(true);
      await pool.end();
    },
  };
}
