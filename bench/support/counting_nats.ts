/** A nats-server that tells how many messages its clients have sent. */
import { freePort } from "../../tests/support/kept_server.ts";
import { startNats } from "../../tests/support/nats_server.ts";

interface CountingNats extends AsyncDisposable {
  readonly url: string;
  messages(): Promise<number>;
}

export async function startCountingNats(config: string): Promise<CountingNats> {
  const monitor = `127.0.0.1:${await freePort()}`;
  const server = await startNats({ config: `http: "${monitor}"\n${config}` });
  return {
    url: server.url,
    async messages(): Promise<number> {
      const response = await fetch(`http://${monitor}/connz?state=all`);
      const { connections } = (await response.json()) as { connections: { in_msgs: number }[] };
      return connections.reduce((sum, one) => sum + one.in_msgs, 0);
    },
    [Symbol.asyncDispose]: () => server.stop(),
  };
}
