/**
 * The broker over TCP. It is given its library, so that bundlers accept it where that is not installed.
 *
 * @module
 */
import { BaseRedisBroker } from "../broker.ts";
import { RedisConnection } from "../connection/connection.ts";
import { resolveRedisSettings, unusableRedis } from "../settings.ts";
import { ClusterFinder, clusterSettings } from "./cluster.ts";
import { FailoverTransport, type PrimaryFinder } from "./failover.ts";
import { type RedisTcpOptions, resolveEndpoint } from "./options.ts";
import { SentinelFinder } from "./sentinel.ts";
import { type RedisLibrary, useLibrary } from "./socket.ts";
import { TcpTransport } from "./transport.ts";

/** The test of a silent subscription is how an idle process learns that its primary hangs or has changed. */
const GROUP_SILENCE_MS = 2_000;

export class TcpBroker extends BaseRedisBroker {
  /** All calls share one connection, on which they are pipelined. */
  readonly together = (send: () => void): void => send();

  constructor(library: RedisLibrary, options: RedisTcpOptions) {
    useLibrary(library);
    const endpoint = resolveEndpoint(options);
    const login = { url: `${endpoint.origin}/${endpoint.database}`, token: endpoint.username };
    const { onEvictions = endpoint.onEvictions ?? "refuse" } = options;
    const { prefix = endpoint.prefix ?? "eddy" } = options;
    if (prefix !== (endpoint.prefix ?? prefix))
      throw unusableRedis("the URL has another prefix than the option");
    const defaults = endpoint.group && { watchSilenceMs: options.watchSilenceMs ?? GROUP_SILENCE_MS };
    const { url: _url, tls: _tls, ...given } = options;
    let settings = resolveRedisSettings({ ...given, ...defaults, onEvictions, prefix });
    let finder: PrimaryFinder | undefined;
    if (endpoint.group === "sentinel") finder = new SentinelFinder();
    if (endpoint.group === "cluster") {
      finder = new ClusterFinder(library, settings.prefix);
      settings = clusterSettings(settings);
    }
    const transport = finder ? new FailoverTransport(endpoint, finder) : new TcpTransport(endpoint);
    super(new RedisConnection({ ...settings, ...login }, transport));
  }
}
