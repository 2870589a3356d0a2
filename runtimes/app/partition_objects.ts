/**
 * Lets a Durable Object find its partition. One class serves them all, so an object looks for the name that
 * leads to its own id.
 *
 * @module
 */
import { definitionIn } from "../../src/partitions/definition.ts";
import { consoleLog } from "../workers/console_log.ts";
import type { QueueObjectOptions } from "../workers/queue_object.ts";
import type { ObjectId, ObjectNamespace } from "../workers/types.ts";
import type { Settings } from "./options.ts";
import { objectPrefix, type Variables } from "./partition_options.ts";

export function objectOptions({ partitions }: Settings): QueueObjectOptions<Variables> {
  if (partitions === undefined) return {};
  const { list, brokers } = partitions;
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
      // An object that no partition names only finishes the jobs that it has.
      return definitionIn(list, name ?? "", { ...definition, log: definition.log ?? consoleLog });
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
