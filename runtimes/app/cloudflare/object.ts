/**
 * The Durable Object of a Worker's jobs.
 *
 * @module
 */

import type { OutboxBatch } from "../../../adapters/sqlite/enqueue/outbox.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { isScratchName } from "../../../src/diagnostics.ts";
import { definitionIn } from "../../../src/partitions/definition.ts";
import type {
  FollowUpReceiver,
  ObjectAnswer,
  ObjectCall,
  QueueObjectStub,
} from "../../cloudflare/objects/queue/protocol.ts";
import { type QueueObjectOptions, queueObject } from "../../cloudflare/objects/queue_object.ts";
import type { ObjectContext, ObjectId, ObjectInstance, ObjectNamespace } from "../../cloudflare/types.ts";
import { consoleLog, harmless } from "../../platform/cloudflare/console_log.ts";
import type { ObjectClass } from "../host.ts";
import type { BaseJobs, JobsParts } from "../jobs.ts";
import { objectPrefix, type Partitions, type Variables } from "../options/partitions.ts";
import { undeclaredQueueCheck } from "../warnings/undeclared_queues.ts";
import { drainingObject } from "./drains/object.ts";
import { withSchedulesWhileUsed } from "./former_broker.ts";
import { namespaceOf, type WorkersHost } from "./host.ts";
import { partsOf } from "./jobs.ts";

/**
 * Returns the class of the Durable Object that keeps and runs a queue's jobs. Bind a subclass as
 * `EDDY_QUEUE`. Bound as `EDDY_DRAINS`, it runs the jobs of another broker.
 */
export function createQueueObject(jobs: BaseJobs): ObjectClass {
  return drainingObject(keepingObject(jobs), partsOf(jobs));
}

function keepingObject(jobs: BaseJobs): ObjectClass {
  const { plan, budget, log = consoleLog, hasWorker } = partsOf(jobs).settings;
  const options = { ...objectOptions(partsOf(jobs)), plan, budget, log: harmless(log) };
  if (!hasWorker) return queueObject(options);
  return warningObject(queueObject({ ...options, definition: jobs.worker }), jobs.worker);
}

/**
 * Lets a Durable Object find out whether the Worker still uses it, and for which partition. One class serves
 * them all, so an object looks for the name that leads to its own id.
 */
function objectOptions({ settings, host }: JobsParts<WorkersHost>): QueueObjectOptions<Variables> {
  if (!("hosts" in host))
    return {
      adapt: (definition) =>
        namespaceOf(settings) ? definition : withSchedulesWhileUsed(definition, [host]),
    };
  const { list, brokers } = settings.partitions as Partitions;
  const withFunction = [...host.hosts].flatMap(([name, own]) =>
    typeof brokers[name] === "function" ? own : [],
  );
  const names = list.names.filter((name) => objectPrefix(brokers[name]) !== undefined);
  const idOf = (env: Variables, name: string, queue: string): unknown =>
    namespaceIn(env).idFromName(objectPrefix(brokers[name]) + queue);
  const partitionOf = (env: Variables, ownId: ObjectId, queues: readonly string[]): string | undefined =>
    names.find((name) => queues.some((queue) => String(idOf(env, name, queue)) === String(ownId)));
  return {
    adapt(definition, env, ownId) {
      const name = partitionOf(
        env,
        ownId,
        definition.queues.map(({ handler }) => handler.queue.name),
      );
      const own = definitionIn(list, name ?? "", { ...definition, log: definition.log ?? consoleLog });
      // An object that no partition names only finishes the jobs that it has.
      return name === undefined ? withSchedulesWhileUsed(own, withFunction) : own;
    },
    objectOf(target, env, ownId, source) {
      const name = partitionOf(env, ownId, [source]);
      return name && namespaceIn(env).get(idOf(env, name, target));
    },
  };
}

function namespaceIn(env: Variables): ObjectNamespace {
  return (env as unknown as { EDDY_QUEUE: ObjectNamespace }).EDDY_QUEUE;
}

type Receiver = new (ctx: ObjectContext, env: never) => QueueObjectStub & FollowUpReceiver & ObjectInstance;

/** Makes the object warn when it receives jobs that it has no handler for. */
function warningObject(base: ObjectClass, worker: () => WorkerDefinition): ObjectClass {
  const check = undeclaredQueueCheck(worker);
  return class extends (base as Receiver) {
    override eddy(call: ObjectCall): Promise<ObjectAnswer> {
      if (call.verb === "enqueue" && !isScratchName(call.queue)) check({ name: call.queue });
      return super.eddy(call);
    }

    override eddyFollowUps(batch: OutboxBatch): Promise<ObjectAnswer> {
      check({ name: batch.target });
      return super.eddyFollowUps(batch);
    }
  };
}
