/**
 * The doctor's checks of `EDDY_DRAINS`. Their job has an object and a queue of its own.
 *
 * @module
 */
import { OBJECT_BROKER } from "../../../../adapters/sqlite/connection/durable_object_driver.ts";
import type { Broker } from "../../../../src/broker.ts";
import { defaultSettings, queue } from "../../../../src/define/queue.ts";
import { resolveWorker } from "../../../../src/define/worker.ts";
import {
  type Finding,
  failed,
  ok,
  type ScratchName,
  scratchName,
  skipped,
  warning,
} from "../../../../src/diagnostics.ts";
import { failedFinding } from "../../../../src/doctor/failure.ts";
import { cleanUp } from "../../../../src/doctor/run_check.ts";
import { SCRATCH_SETTINGS } from "../../../../src/doctor/scratch.ts";
import type { Platform } from "../../../../src/platform.ts";
import { Producer } from "../../../../src/producer/producer.ts";
import { BrokerDrains, type BrokerDrainsOptions } from "../../../cloudflare/objects/broker_drains.ts";
import type { ObjectContext } from "../../../cloudflare/types.ts";
import { workersLimits } from "../../../platform/cloudflare/limits.ts";
import { requestMeter } from "../../../platform/cloudflare/request_meter.ts";
import type { Settings } from "../../options/options.ts";
import { drainsOf, env } from "../host.ts";
import { BINDING_FIX, stubOf } from "./binding.ts";
import type { RoleDrains } from "./role_drains.ts";
import { firstRoles, objectName, SHARED } from "./roles.ts";

/** Cloudflare itself answers this path on every host, so the requests do not reach the app. */
const PROBE_PATH = "/cdn-cgi/trace";
/** The longest wait for the job's start, in milliseconds. */
const START_MS = 30_000;
/** A longer round trip, in milliseconds, has probably left the broker's region. */
const FAR_MS = 50;
/** The doctor times this many round trips in an object, and at most this many objects. */
const SAMPLES = 3;
const NOT_BOUND: Finding = {
  check: "start",
  status: "skipped",
  message: "The objects of EDDY_QUEUE do not run this broker's jobs. Those wait for a cron or another worker",
  fix: "Bind the same class as EDDY_DRAINS, and export jobs.scheduled with a cron",
};

/** Runs in the Worker. */
export async function checkDrains(
  settings: Settings,
  { url }: Request,
  broker: Broker,
  platform: Platform,
): Promise<Finding[]> {
  const objects = drainsOf(settings);
  const { EDDY_QUEUE } = env;
  if (objects === undefined) return EDDY_QUEUE && broker.name !== OBJECT_BROKER ? [NOT_BOUND] : [];
  const diagnostics = broker.diagnostics?.(SCRATCH_SETTINGS.requestTimeoutMs);
  if (diagnostics === undefined)
    return [skipped("start", `The ${broker.name} broker cannot delete a scratch queue`)];
  const name = scratchName(platform.wallNow(), platform.random());
  const findings: Finding[] = [];
  let isEnqueued = false;
  try {
    const enqueuedAt = platform.now();
    await new Producer({ broker, platform }).enqueue(queue(name), null);
    isEnqueued = true;
    const object = stubOf(settings, objectName({ partition: name }, SHARED));
    await object.eddyStartScratch(name, settings.partition);
    const ms = Math.round(platform.now() - enqueuedAt);
    findings.push(ok("start", `A job started ${ms} ms after its enqueue, in a new queue and a new object`));
    findings.push(await object.eddyCheckRenewal(new URL(PROBE_PATH, url).href));
    findings.push(await checkDistance(settings, name));
  } catch (error) {
    const check = findings.length === 0 ? "start" : "requests";
    const fix = `${BINDING_FIX}. If that is so, look for the cause in the Worker's log`;
    findings.push(
      isEnqueued ? failed(check, "The object of EDDY_DRAINS has failed", fix) : failedFinding(check, error),
    );
  }
  const cleanedUp = await cleanUp(diagnostics, name);
  return isEnqueued ? [...findings, cleanedUp] : findings;
}

/** Asks the app's real objects, because a new one would be near the doctor's caller. Never rejects. */
async function checkDistance(settings: Settings, name: ScratchName): Promise<Finding> {
  const objects = firstRoles(settings).slice(0, SAMPLES);
  const timing = objects.map(
    async (role) => await stubOf(settings, objectName(settings, role)).eddyRoundTrip(name),
  );
  const times = (await Promise.allSettled(timing)).map((one) =>
    one.status === "fulfilled" ? one.value : Infinity,
  );
  const ms = Math.round(Math.max(...times));
  if (ms === Infinity) {
    const fix = "After a deploy, it may still run the old code. Try again in five minutes";
    return skipped("distance", "An object of EDDY_DRAINS could not time its round trip to the broker", fix);
  }
  const message = `A round trip from the object of EDDY_DRAINS to the broker takes ${ms} ms`;
  const fix = 'Pass the broker\'s region to createJobs, such as locationHint: "weur"';
  if (ms <= FAR_MS) return ok("distance", message);
  // An app that has chosen no region must still pass `--strict`.
  return settings.locationHint ? warning("distance", message, fix) : ok("distance", `${message}. ${fix}`);
}

/** Runs in a real object, beside its jobs. Returns the shortest of a few round trips, in milliseconds. */
export function timeRoundTrip({ host, drains: { events } }: RoleDrains, name: ScratchName): Promise<number> {
  events.began();
  // Connecting and opening take requests too.
  events.spend(2 * SAMPLES);
  return host.withPorts(async ({ broker, platform }) => {
    const scratch = broker.queue(name, defaultSettings(queue(name)));
    await scratch.open();
    let leastMs = Infinity;
    for (let trips = 0; trips < SAMPLES; trips++) {
      const sentAt = platform.now();
      await scratch.sizes?.();
      leastMs = Math.min(leastMs, platform.now() - sentAt);
    }
    return leastMs;
  });
}

/** Runs in the object. Drains the scratch queue as the app's queues are drained. */
export function scratchDrain(
  ctx: ObjectContext,
  options: Omit<BrokerDrainsOptions, "definition">,
  name: ScratchName,
): { readonly drains: BrokerDrains; readonly started: Promise<void> } {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const definition = resolveWorker({ queues: [queue(name).handle(() => resolve())], history: false });
  const drains = new BrokerDrains(ctx, { ...options, onError: undefined, definition: () => definition });
  const timer = setTimeout(
    () => void drains.stop().then(() => reject(new Error("No job has started"))),
    START_MS,
  );
  drains.poke();
  return { drains, started: promise.finally(() => clearTimeout(timer)) };
}

/** Runs in the object. Uses up an event's requests, waits for an alarm, and tries once more. */
export async function checkRenewal(drains: BrokerDrains, url: string): Promise<Finding> {
  const { requests } = workersLimits("free", "alarm");
  const isRefused = (): Promise<boolean> =>
    fetch(url, { method: "HEAD", redirect: "manual" }).then(() => false, requestMeter.isLimitError);
  await drains.stop();
  drains.events.began();
  for (let sent = 0; !(await isRefused()); sent++) {
    if (sent === requests)
      return skipped(
        "requests",
        `An event may make over ${requests} requests here, as on the paid plan or on your machine`,
      );
  }
  await drains.events.renew();
  if (!(await isRefused())) return ok("requests", "Each event renews the object's requests");
  return failed(
    "requests",
    "An event does not renew the object's requests, so jobs are cut short and repeat",
    "Remove the binding EDDY_DRAINS, so that the cron drains, and report this as a bug in Eddy",
  );
}
