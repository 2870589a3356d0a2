/**
 * Lets the objects of `EDDY_DRAINS` drain the app's brokers. The other objects of their class keep queues.
 *
 * @module
 */
import type { Finding, ScratchName } from "../../../../src/diagnostics.ts";
import { InvalidOptionError } from "../../../../src/errors.ts";
import type { BrokerDrains } from "../../../cloudflare/objects/broker_drains.ts";
import type { ObjectContext } from "../../../cloudflare/types.ts";
import type { ObjectClass } from "../../host.ts";
import type { JobsParts } from "../../jobs.ts";
import { drainsOf, type WorkersHost } from "../host.ts";
import { BINDING_FIX, type DrainsStub, type Poke } from "./binding.ts";
import { checkRenewal, scratchDrain, timeRoundTrip } from "./doctor.ts";
import { drainOptions, RoleDrains } from "./role_drains.ts";
import { allRoles, objectName, SHARED } from "./roles.ts";

export function drainingObject(base: ObjectClass, { host }: JobsParts<WorkersHost>): ObjectClass {
  const hosts = ("hosts" in host ? [...host.hosts.values()] : [host]).filter(
    ({ settings }) => settings.hasWorker,
  );
  return class extends base implements DrainsStub {
    readonly #ctx: ObjectContext;
    readonly #own: RoleDrains | undefined;
    /** Set in an object that the doctor has made for itself. */
    #scratch: BrokerDrains | undefined;

    constructor(ctx: ObjectContext, env: never) {
      super(ctx, env);
      this.#ctx = ctx;
      this.#own = findRole(ctx, hosts);
    }

    async eddyPoke(depth?: number, poke?: Poke): Promise<void> {
      (this.#own ?? refuse()).poked(depth, poke);
    }

    eddyRoundTrip(queue: ScratchName): Promise<number> {
      return timeRoundTrip(this.#own ?? refuse(), queue);
    }

    async eddyStartScratch(queue: ScratchName, partition: string | undefined): Promise<void> {
      const own = hosts.find(({ settings }) => settings.partition === partition && drainsOf(settings));
      const { drains, started } = scratchDrain(this.#ctx, drainOptions(own ?? refuse()), queue);
      this.#scratch = drains;
      await started;
    }

    eddyCheckRenewal(url: string): Promise<Finding> {
      return checkRenewal(this.#scratch ?? refuse(), url);
    }

    override alarm(): Promise<void> {
      return this.#own?.alarmed() ?? this.#scratch?.alarmed(false) ?? super.alarm();
    }
  };
}

/** An alarm does not say whose it is, so the object looks for the name that leads to its id. */
function findRole(ctx: ObjectContext, hosts: readonly WorkersHost[]): RoleDrains | undefined {
  for (const host of hosts) {
    const { settings } = host;
    const objects = drainsOf(settings);
    if (objects === undefined) continue;
    const isNamed = (name: string): boolean => String(objects.idFromName(name)) === String(ctx.id);
    const role = allRoles(settings).find((one) => isNamed(objectName(settings, one)));
    // Workers without the app's options poke the shared object that has no region.
    if (role || isNamed(objectName({ ...settings, locationHint: undefined }, SHARED)))
      return new RoleDrains(ctx, host, role);
  }
  return undefined;
}

function refuse(): never {
  throw new InvalidOptionError(`This object runs no drains. ${BINDING_FIX}`);
}
