/**
 * Keeps a handler's call of `drainInBackground` within the drain that runs the handler. Unlike a request, a
 * job brings no new time from the host.
 *
 * @module
 */
import type { DrainFunction } from "../../../src/partitions/drains.ts";
import type { AsyncContext, InContext } from "../../../src/platform.ts";
import { hostedDrain } from "../../../src/worker/drain/drain.ts";
import { DRAIN_MS, type Host } from "../host.ts";

interface RunningDrain {
  readonly host: Host;
  /** Undefined for all. */
  readonly queues: readonly string[] | undefined;
  /** On the platform's clock. */
  endsAt: number;
  poll?: () => void;
}

const NO_CONTEXT: AsyncContext = { run: (_, run) => run(), getStore: () => undefined };

export class NestedDrains {
  readonly #context: AsyncContext;
  readonly #running = new Set<RunningDrain>();

  constructor(context: AsyncContext = NO_CONTEXT) {
    this.#context = context;
  }

  /** Returns the host, whose jobs now know their drain. */
  of<Own extends Host>(host: Own): Own {
    const { drain, drainInBackground, scheduled } = host;
    const nested: Pick<Host, "drain" | "drainInBackground" | "scheduled"> = {
      drain: (options, via) => drain(options, this.#marking(host, via)),
      scheduled: (event, via) => scheduled(event, this.#marking(host, via)),
      drainInBackground: async (options, via) => {
        const outer = this.#context.getStore() as RunningDrain;
        if (!this.#running.has(outer)) return await drainInBackground(options, this.#marking(host, via));
        if (outer.host === host && covers(outer.queues, options.queues)) return outer.poll?.();
        const leftMs = Math.floor(outer.endsAt - host.platform().now());
        const budget = { ...options.budget, maxTime: Math.min(options.budget?.maxTime ?? DRAIN_MS, leftMs) };
        if (leftMs > 0) await drainInBackground({ ...options, budget }, this.#marking(host, via));
      },
    };
    return Object.assign(host, nested);
  }

  #marking(host: Host, via: DrainFunction = hostedDrain): DrainFunction {
    return async (definition, deps, options) => {
      const { platform, budget, queues } = deps;
      const own: RunningDrain = {
        host,
        queues,
        endsAt: platform.now() + (budget?.maxTime ?? platform.limits.wallMs),
      };
      const inJobContext: InContext = (run) => this.#context.run(own, run);
      this.#running.add(own);
      try {
        return await via(definition, deps, {
          ...options,
          inJobContext,
          onStart(poll) {
            own.poll = poll;
            options.onStart?.((until) => {
              own.endsAt = Math.max(own.endsAt, until ?? 0);
              poll(until);
            });
          },
        });
      } finally {
        this.#running.delete(own);
      }
    };
  }
}

function covers(drained: RunningDrain["queues"], asked: RunningDrain["queues"]): boolean {
  return drained === undefined || asked?.every((name) => drained.includes(name)) === true;
}
