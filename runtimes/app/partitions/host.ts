/**
 * The host of an app with partitions. It has one ordinary host for each.
 *
 * @module
 */

import { InvalidOptionError } from "../../../src/errors.ts";
import { definitionIn, listenerIn } from "../../../src/partitions/definition.ts";
import { type DrainFunction, drainPartitions } from "../../../src/partitions/drains.ts";
import type { PartitionList } from "../../../src/partitions/list.ts";
import { type Verify, verifier } from "../../../src/partitions/list_check.ts";
import { startWorkers } from "../../../src/partitions/workers.ts";
import type { DrainReport } from "../../../src/worker/drain/drain.ts";
import type { CheckedBudget } from "../../../src/worker/drain/options.ts";
import { harmless } from "../../platform/cloudflare/console_log.ts";
import { consoleLog } from "../../platform/shared/console_log.ts";
import type { Host, HostDrainOptions, StartOptions } from "../host.ts";
import type { Settings } from "../options/options.ts";
import type { Partitions } from "../options/partitions.ts";

export interface PartitionedHost<Own extends Host> extends Host {
  readonly list: PartitionList;
  readonly verify: Verify;
  /** The ordinary hosts by their partitions. They do not call `verify`. */
  readonly hosts: ReadonlyMap<string, Own>;
  /** Returns the host of one partition. */
  in(name: string): Host;
}

export function partitionRequired(): InvalidOptionError {
  return new InvalidOptionError("These jobs have partitions. Call this method on jobs.for(key)");
}

export function partitionedHost<Own extends Host>(
  createHost: (settings: Settings) => Own,
  settings: Settings,
  { list, brokers }: Partitions,
): PartitionedHost<Own> {
  // It never connects.
  const base = createHost(settings);
  const hosts = new Map(
    list.names.map((partition) => {
      const worker: Settings["worker"] = (env) => definitionIn(list, partition, settings.worker(env));
      const broker = brokers[partition] as Settings["broker"];
      return [partition, createHost({ ...settings, partitions: undefined, partition, broker, worker })];
    }),
  );
  const hostOf = (name: string): Host => hosts.get(name) as Host;
  // Workers allow no AbortController before the first request.
  let closing: AbortController | undefined;
  /** The checks and workers that `close` waits for. */
  const pending = new Set<Promise<unknown>>();
  const tracked = <T>(work: Promise<T>): Promise<T> => {
    const ended: Promise<unknown> = Promise.allSettled([work]).then(() => pending.delete(ended));
    pending.add(ended);
    return work;
  };
  const check = verifier(
    list,
    (name, work) => hostOf(name).withPorts(({ broker }) => work(broker)),
    (text, partition) => harmless(settings.log ?? consoleLog)("warn", text, { partition }),
  );
  const verify: Verify = (name) => tracked(check(name));

  /** Returns the ways to run the jobs of these partitions. */
  const runnerOf = (
    names: readonly string[],
  ): Pick<Host, "drain" | "drainInBackground" | "scheduled" | "start"> => {
    const drainEach = async (
      budget: CheckedBudget | undefined,
      run: (host: Host, via: DrainFunction) => Promise<unknown>,
      isBackground = false,
    ): Promise<DrainReport> => {
      const platform = base.platform();
      const report = await drainPartitions(names, verify, (name, via) => run(hostOf(name), via), platform, {
        ...settings.budget,
        ...budget,
      });
      // Only this report shows that a partition was not drained.
      if (report.nextDueMs === 0) settings.waker?.drained(platform, undefined, report, { isBackground });
      return report;
    };
    return {
      drain: (options: HostDrainOptions = {}) =>
        drainEach(options.budget, (host, via) => host.drain(options, via)),
      async drainInBackground(options) {
        await drainEach(options.budget, (host, via) => host.drainInBackground(options, via), true);
      },
      async scheduled(event) {
        await drainEach(undefined, (host, via) => host.scheduled(event, via));
      },
      async start(options?: StartOptions) {
        const definition = settings.worker(base.env);
        const on = options?.on;
        const start = (name: string) =>
          hostOf(name).start({ on: typeof on === "function" ? listenerIn(name, on) : on });
        const log = definition.log ?? consoleLog;
        closing ??= new AbortController();
        const starting = startWorkers(names, start, {
          definition,
          verify,
          platform: base.platform(),
          log,
          signal: closing.signal,
        });
        void tracked(starting.then(({ done }) => done));
        return await starting;
      },
    };
  };

  return {
    ...runnerOf(list.names),
    list,
    verify,
    hosts,
    get env() {
      return base.env;
    },
    platform: base.platform,
    waitUntil: base.waitUntil,
    needsWake: () => [...hosts.values()].some((host) => host.needsWake()),
    produce: () => Promise.reject(partitionRequired()),
    withPorts: () => Promise.reject(partitionRequired()),
    async close() {
      closing?.abort("the jobs were closed");
      closing = undefined;
      // A handler that is finishing may still enqueue into another partition.
      await Promise.all(pending);
      await Promise.all([...hosts.values()].map((host) => host.close()));
    },
    in(name) {
      const host = hostOf(name);
      return {
        ...host,
        ...runnerOf([name]),
        produce: (work, onClose) => verify(name).then(() => host.produce(work, onClose)),
        withPorts: (work) => verify(name).then(() => host.withPorts(work)),
      };
    },
  };
}
