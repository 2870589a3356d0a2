/**
 * The drains of one object of `EDDY_DRAINS`, and its pokes of the others.
 *
 * Only a queue's first object waits for later work. A further one tells it the time and sleeps, so a due job
 * wakes one object.
 *
 * @module
 */
import type { WorkerDefinition } from "../../../../src/define/worker.ts";
import { Invocations } from "../../../cloudflare/invocations.ts";
import { BrokerDrains, type BrokerDrainsOptions } from "../../../cloudflare/objects/broker_drains.ts";
import { objectContext } from "../../../cloudflare/objects/shared/events.ts";
import type { ObjectContext } from "../../../cloudflare/types.ts";
import type { WorkersHost } from "../host.ts";
import type { Poke } from "./binding.ts";
import { Pokes, withoutPokes } from "./pokes.ts";
import { firstRole, nextRoles, objectName, queuesOf, type Role, withSlotsOf } from "./roles.ts";

export class RoleDrains {
  readonly host: WorkersHost;
  readonly drains: BrokerDrains;
  readonly #pokes: Pokes;
  /** The names of the queues that run here, and of the app's other queues. */
  readonly #own: readonly string[];
  readonly #others: readonly string[];

  /** @param role undefined for an object that only passes pokes on. */
  constructor(ctx: ObjectContext, host: WorkersHost, role: Role | undefined) {
    const { settings, env } = host;
    const definition = (): WorkerDefinition => withSlotsOf(settings, role?.index ?? 0, settings.worker(env));
    const queues = queuesOf(settings, role ? [role] : [], definition());
    const next = role ? nextRoles(settings, role) : [];
    const pokes = new Pokes(host);
    const askOthers = (): void => {
      for (const other of next) this.#inObject(() => pokes.plan(other));
    };
    const options = drainOptions(host);
    const fields = {
      partition: settings.partition,
      ...(role?.queue && { queue: role.queue, object: role.index }),
    };
    this.host = host;
    this.#pokes = pokes;
    this.#own = queues;
    this.#others = namesOf(settings.worker(env)).filter((name) => !queues.includes(name));
    this.drains = new BrokerDrains(ctx, {
      ...options,
      definition,
      queues,
      // A log that enqueues this line would otherwise start one drain after another.
      onDrained: (report) => withoutPokes(() => options.log?.("info", "Drained", { ...fields, ...report })),
      onElsewhere: (queue) => this.#passOn(queue),
      overflow: next.length > 0 ? { askOthers, isFirst: role?.index === 0 } : undefined,
      onLater: role?.index
        ? (dueInMs) => this.#inObject(() => pokes.send({ ...role, index: 0 }, { queues, dueInMs }))
        : undefined,
    });
    if (role === undefined) return;
    this.drains.events.localObject = {
      name: objectName(settings, role),
      poke: (named) => this.drains.poke(named),
    };
  }

  poked(depth: number | undefined, { queues, readyQueue, except = [], dueInMs }: Poke = {}): void {
    const { drains } = this;
    drains.events.began(depth);
    // A Worker may have other settings. So may an object during a deploy, but its poke could go in circles.
    if (depth === undefined)
      for (const queue of queues ?? this.#others) if (!except.includes(queue)) this.#passOn(queue);
    const own = this.#own.filter((queue) => queues?.includes(queue) ?? true);
    if (own.length === 0) return;
    if (dueInMs === undefined) drains.poke(queues && own, readyQueue);
    else drains.expect(dueInMs);
  }

  alarmed(): Promise<void> {
    return this.drains.alarmed(this.#own.length > 0);
  }

  #passOn(queue: string): void {
    if (this.#others.includes(queue))
      this.#inObject(() => this.#pokes.plan(firstRole(this.host.settings, queue), queue));
  }

  /** Makes a poke count for this object's requests and nesting. */
  #inObject(poke: () => unknown): void {
    if (objectContext) objectContext.run(this.drains.events, poke);
    else poke();
  }
}

export function drainOptions({ settings, options }: WorkersHost): Omit<BrokerDrainsOptions, "definition"> {
  const { plan, budget, onError } = settings;
  const invocations = new Invocations(options);
  return {
    plan,
    budget,
    log: invocations.log,
    onError,
    withBroker: (platform, drain) => invocations.withBroker(platform, drain),
  };
}

function namesOf({ queues }: WorkerDefinition): string[] {
  return queues.map(({ handler }) => handler.queue.name);
}
