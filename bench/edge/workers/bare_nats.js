/**
 * A Worker with only the core API of nats.ws, streams and consumers. It has no leases and no retries.
 *
 * @module
 */
import { env } from "cloudflare:workers";
import { connect } from "nats.ws";
import { BODY, routes } from "./routes.js";

const NAMES = Array.from({ length: Number(env.QUEUES ?? 1) }, (_, at) => env.QUEUE + (at || ""));

async function connected(work) {
  const nc = await connect({
    servers: env.EDDY_BROKER,
    user: env.EDDY_NATS_USER,
    pass: env.EDDY_NATS_PASSWORD,
    wsFactory: async (url) => ({
      socket: Object.assign(new WebSocket(url), { binaryType: "arraybuffer" }),
      encrypted: false,
    }),
  });
  const ask = async (subject, body) => (await nc.request(subject, body && JSON.stringify(body))).json();
  try {
    return await work(nc, ask);
  } finally {
    await nc.close();
  }
}

async function runOne(nc, name) {
  const pulled = Promise.withResolvers();
  nc.subscribe(`pulled.${name}`, { callback: (_, message) => pulled.resolve(message) });
  nc.publish(`$JS.API.CONSUMER.MSG.NEXT.${name}.bare`, '{"batch":1,"no_wait":true}', {
    reply: `pulled.${name}`,
  });
  const message = await pulled.promise;
  if (!message.reply) return 0;
  message.json();
  await nc.request(message.reply, "+ACK");
  return 1;
}

export default routes({
  enqueue: ({ requests }) =>
    connected(async (_, ask) => {
      for (let sent = 1; sent < requests; sent++) await ask(`$JS.API.STREAM.INFO.${env.QUEUE}`);
      await ask(env.QUEUE, BODY);
    }),
  fill: ({ jobs }) =>
    connected(async (_, ask) => {
      for (const name of NAMES) {
        await ask(`$JS.API.STREAM.CREATE.${name}`, { name, subjects: [name], retention: "workqueue" });
        const config = { durable_name: "bare", ack_policy: "explicit" };
        await ask(`$JS.API.CONSUMER.DURABLE.CREATE.${name}.bare`, { stream_name: name, config });
      }
      for (let sent = 0; sent < jobs; sent++) await ask(env.QUEUE, BODY);
    }),
  cron: ({ requests }) =>
    connected(async (nc, ask) => {
      // The pull and the ack are two of the requests.
      for (let sent = 2; sent < requests; sent++) await ask(`$JS.API.STREAM.INFO.${env.QUEUE}`);
      return (await Promise.all(NAMES.map((name) => runOne(nc, name)))).reduce((sum, ran) => sum + ran);
    }),
});
