/** Starts the service of tests/upgrades/older on Deno. */
import process from "node:process";
import {
  chooseBroker,
  denoPlatform,
  isLoopback,
  openBroker,
  parseAddress,
  serveHttp,
} from "../../../../runtimes/deno/mod.ts";
import { jsonLog, startService } from "../../../upgrades/older/service.ts";

const { env } = process;
const address = parseAddress(env.ADDRESS ?? "127.0.0.1:8787");
const token = env.EDDY_HTTP_TOKEN;
if (token === undefined && !isLoopback(address)) {
  throw new RangeError(
    "Missing EDDY_HTTP_TOKEN: other machines can reach this ADDRESS. Set a token, or use 127.0.0.1",
  );
}
const platform = denoPlatform();
const broker = await openBroker(chooseBroker(undefined, env), platform);
const service = await startService({ broker, platform, log: jsonLog, token });
const server = await serveHttp(address, service.fetch);
jsonLog("info", "Serving", { url: server.url });

// After SIGTERM or SIGINT, running jobs finish and the others are released. Then the server and the broker
// close.
platform.onStop((reason) => void service.running.stop(reason));
await service.running.done;
await server.stop(1_000);
await broker.close();
