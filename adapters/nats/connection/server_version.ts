/**
 * The versions of nats-server that Eddy refuses, because they are known to lose jobs.
 *
 * @module
 */
import type { ServerInfo } from "nats.ws";
import { BrokerRefusedError } from "../../kit/core.ts";

/** Debian 13 has this version. Eddy repairs its one known fault: see `streams/skipped_jobs.ts`. */
const OLDEST_SERVER: string = "2.10.27";
/** The first version of 2.11 that keeps a stream's last sequence through a crash. */
const OLDEST_OF_2_11: string = "2.11.2";
/** In older clusters, a node that has crashed can lack messages that the others have. */
const OLDEST_CLUSTER: string = "2.12";

/** Returns the error for a server that must not be used. */
export function versionRefusal(
  origin: string,
  { version = "0", cluster, server_name }: Partial<ServerInfo> = {},
): BrokerRefusedError | undefined {
  // A lone leaf node reports its own name as that of its cluster.
  const isClustered = cluster !== undefined && cluster !== server_name;
  const isBefore = (other: string): boolean => version.localeCompare(other, "en", { numeric: true }) < 0;
  const oldest = isClustered ? OLDEST_CLUSTER : isBefore("2.11") ? OLDEST_SERVER : OLDEST_OF_2_11;
  if (!isBefore(oldest)) return undefined;
  const found = `${origin} runs nats-server ${version.slice(0, 20)}`;
  const fault = isClustered ? "can lose jobs in a cluster. Update all nodes" : "can lose jobs. Update it";
  return new BrokerRefusedError(
    "nats",
    "open",
    `Cannot open: ${found}, which ${fault} to ${oldest} or later`,
  );
}
