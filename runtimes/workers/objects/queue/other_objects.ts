/**
 * Lets the object of one queue find the objects of the others.
 *
 * @module
 */
import type { FollowUpRoute } from "../../../../adapters/sqlite/enqueue/outbox.ts";
import { InvalidOptionError } from "../../../../src/errors.ts";
import type { ObjectContext, ObjectNamespace } from "../../types.ts";

/**
 * Returns the stub of the target's object. Its namespace is the one in which the source's name leads to this
 * object. That also shows that objects are named after their queues.
 *
 * @throws {InvalidOptionError} if there is no such namespace. A guess could give jobs to the wrong tenant.
 */
export function findObject(ctx: ObjectContext, env: unknown, { source, target }: FollowUpRoute): unknown {
  const namespace = [...Object.values(env ?? {}), ...Object.values(ctx.exports ?? {})]
    .filter(isNamespace)
    .find((one) => String(one.idFromName(source)) === String(ctx.id));
  if (namespace !== undefined) return namespace.get(namespace.idFromName(target));
  throw new InvalidOptionError(
    `Cannot find the Durable Object of queue ${target}: this object is not named after its queue ${source}, or the Worker has no binding for its class. Pass objectOf to queueObject`,
  );
}

function isNamespace(binding: unknown): binding is ObjectNamespace {
  const { idFromName, fetch } = (binding ?? {}) as Record<string, unknown>;
  // A service binding seems to have every method, and calling one sends a request.
  return typeof idFromName === "function" && fetch === undefined;
}
