/** Prints the error of each failed connection on Deno, with the Platform's WebSocket and with Deno's own. */
import process from "node:process";
import { NatsBroker, type NatsBrokerOptions, NatsConnectError } from "../../../../adapters/nats/mod.ts";
import { denoPlatform } from "../../../../runtimes/platform/deno.ts";
import type { QueueSettings } from "../../../../src/mod.ts";

const { cases, settings } = JSON.parse(process.argv[2] as string) as {
  cases: NatsBrokerOptions[];
  settings: QueueSettings;
};

async function failure(options: NatsBrokerOptions): Promise<{ kind: string; message: string }> {
  const broker = new NatsBroker(options);
  try {
    await broker.queue("q", settings).open();
    return { kind: "none", message: "" };
  } catch (error) {
    const { message, cause } = error as Error;
    return { kind: cause instanceof NatsConnectError ? cause.kind : "no cause", message };
  } finally {
    await broker.close();
  }
}

const told: unknown[] = [];
for (const [socket, openWebSocket] of [
  ["the platform's", denoPlatform().openWebSocket],
  ["its own", (url: string) => new WebSocket(url)],
] as const) {
  // Deno blocks while it loads its network code and certificates, which must not count towards a timeout.
  for (const { url } of cases.filter(({ url }) => String(url).startsWith("wss:")))
    await failure({ url, openWebSocket });
  const failures = await Promise.all(cases.map((options) => failure({ ...options, openWebSocket })));
  for (const one of failures) told.push({ socket, ...one });
}
console.log(JSON.stringify(told));
process.exit(0);
