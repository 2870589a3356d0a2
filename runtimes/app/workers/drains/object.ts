/**
 * Lets the objects of `EDDY_DRAINS` drain the app's brokers. The other objects of their class keep queues.
 *
 * @module
 */
import type { Finding, ScratchName } from "../../../../src/diagnostics.ts";
import { InvalidOptionError } from "../../../../src/errors.ts";
import { Invocations } from "../../../workers/invocations.ts";
import { BrokerDrains, type BrokerDrainsOptions } from "../../../workers/objects/broker_drains.ts";
import type { ObjectContext } from "../../../workers/types.ts";
import type { ObjectClass } from "../../host.ts";
import type { JobsParts } from "../../jobs.ts";
import { drainsOf, type WorkersHost } from "../host.ts";
import { BINDING_FIX, type DrainsStub, objectName } from "./binding.ts";
import { checkRenewal, scratchDrain } from "./doctor.ts";
import { localObjects } from "./pokes.ts";

export function drainingObject(base: ObjectClass, { host }: JobsParts<WorkersHost>): ObjectClass {
  const hosts = ("hosts" in host ? [...host.hosts.values()] : [host]).filter(
    ({ settings }) => settings.hasWorker,
  );
  return class extends base implements DrainsStub {
    readonly #ctx: ObjectContext;
    readonly #drains: BrokerDrains | undefined;
    /** Set in an object that the doctor has made for itself. */
    #scratch: BrokerDrains | undefined;

    constructor(ctx: ObjectContext, env: never) {
      super(ctx, env);
      this.#ctx = ctx;
      // An alarm does not say whose it is, so the object looks for the name that leads to its id.
      const own = hosts.find(({ settings }) => {
        const id = drainsOf(settings)?.idFromName(objectName(settings.partition));
        return id !== undefined && String(id) === String(ctx.id);
      });
      if (own === undefined) return;
      const drains = new BrokerDrains(ctx, optionsOf(own));
      localObjects.set(drains.events, {
        name: objectName(own.settings.partition),
        poke: () => drains.poke(),
      });
      this.#drains = drains;
    }

    async eddyPoke(depth?: number): Promise<void> {
      const drains = this.#drains ?? refuse();
      drains.events.began(depth);
      drains.poke();
    }

    async eddyStartScratch(queue: ScratchName, partition: string | undefined): Promise<void> {
      const own = hosts.find(({ settings }) => settings.partition === partition && drainsOf(settings));
      const { drains, started } = scratchDrain(this.#ctx, optionsOf(own ?? refuse()), queue);
      this.#scratch = drains;
      await started;
    }

    eddyCheckRenewal(url: string): Promise<Finding> {
      return checkRenewal(this.#scratch ?? refuse(), url);
    }

    override alarm(): Promise<void> {
      return this.#drains?.alarmed() ?? this.#scratch?.alarmed(false) ?? super.alarm();
    }
  };
}

function optionsOf({ settings, options, env }: WorkersHost): BrokerDrainsOptions {
  const { plan, budget, log, onError } = settings;
  const invocations = new Invocations(options);
  return {
    plan,
    budget,
    log,
    onError,
    definition: () => settings.worker(env),
    withBroker: (platform, drain) => invocations.withBroker(env, platform, drain),
  };
}

function refuse(): never {
  throw new InvalidOptionError(`This object runs no drains. ${BINDING_FIX}`);
}
