/**
 * An app with libraries of its own. It takes jobs over HTTP, and runs them on each broker that it is given.
 *
 * @module
 */
import process from "node:process";
import { trace } from "@opentelemetry/api";
import {
  BasicTracerProvider,
  InMemorySpanExporter,
  SimpleSpanProcessor,
} from "@opentelemetry/sdk-trace-base";
import { Redis } from "@upstash/redis";
import { type Broker, defineWorker, queue, startWorker } from "eddy";
import { NatsBroker } from "eddy/adapters/nats";
import { PostgresBroker } from "eddy/adapters/postgres";
import { RabbitMqBroker } from "eddy/adapters/rabbitmq";
import { RedisBroker } from "eddy/adapters/redis";
import { RedisTcpBroker } from "eddy/adapters/redis/tcp";
import { dashboard } from "eddy/dashboard";
import { createApp } from "eddy/http";
import { measureWorker, traceHandlers } from "eddy/opentelemetry";
import { nodePlatform, serveHttp } from "eddy/runtimes/node";
import { Hono } from "hono";
import postgres from "postgres";
import * as v from "valibot";

const onWarning = () => {};
const BROKERS: Readonly<Record<string, (url: string) => Broker>> = {
  postgres: (url) => new PostgresBroker({ client: postgres(url), endsClient: true, onWarning }),
  upstash: (url) => new RedisBroker({ redis: new Redis({ url, token: "test-token" }), onWarning }),
  redis: (url) => new RedisTcpBroker({ url, onWarning }),
  nats: (url) => new NatsBroker({ url }),
  rabbitmq: (url) => new RabbitMqBroker({ url }),
};

const [name = "", url = ""] = process.argv.slice(2);
const spans = new InMemorySpanExporter();
trace.setGlobalTracerProvider(new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(spans)] }));

const greeted = Promise.withResolvers<string>();
const greetings = queue(`greetings-${process.pid}`, { body: v.object({ name: v.string() }) });
const handler = greetings.handle((job) => {
  if (job.attempt === 1) job.retry({ delayMs: 1 });
  else greeted.resolve(`Hello, ${job.body.name}!`);
});
const definition = defineWorker({ queues: [handler], around: traceHandlers, log: () => {} });
const deps = { broker: BROKERS[name]!(url), platform: nodePlatform() };
const worker = await startWorker(definition, deps);
measureWorker(worker);

const app = new Hono();
app.route("/eddy", createApp({ definition, ...deps, requireToken: true, token: "secret" }));
app.route("/dashboard", dashboard);
const server = await serveHttp({ host: "127.0.0.1", port: 0 }, (request) => app.fetch(request));

async function post(token: string, body: unknown): Promise<number> {
  const request = {
    method: "POST",
    headers: { authorization: `Bearer ${token}` },
    body: JSON.stringify(body),
  };
  return (await fetch(`${server.url}/eddy/v1/queues/${greetings.name}/jobs`, request)).status;
}

const ada = { name: "Ada 🌊" };
console.log(await post("wrong", ada), await post("secret", { name: 7 }), await post("secret", ada));
console.log(await greeted.promise);
await worker.stop();
console.log(`${spans.getFinishedSpans().length} spans`);
const queues = await deps.broker.queues?.(30_000);
if (queues?.includes(greetings.name) === false) throw new Error("The broker does not list the queue");
await server.stop(0);
await deps.broker.close();
