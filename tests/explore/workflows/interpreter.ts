/**
 * Carries out a generated program as a workflow's function. It imports only types, so it runs in workerd too.
 *
 * @module
 */
import type { Run, Step } from "../../../src/mod.ts";
import type { CallNode, Node, StepNode } from "./program.ts";

/** All that a program does outside of its run. */
export interface Effects {
  /** Keeps the paths of the calls that have not won their `run.race`. */
  readonly losers?: Set<string>;
  readonly repeatsNames: boolean;
  /** The attempts that a step has besides those that its behavior needs. */
  readonly spareAttempts: number;
  readonly timeoutMs: number;
  readonly backoffMs: number;
  /** Does the work of an attempt. */
  attempt(node: StepNode, path: string, step: Step): Promise<string>;
  undo(path: string, value: string, step: Step): Promise<void>;
  /** Has the signal sent after this time, unless it was sent before. */
  expectSignal(name: string, path: string, ms: number): void;
  invoke(node: CallNode, path: string): Promise<unknown>;
  enqueue(path: string): Promise<unknown>;
}

export function interpret(run: Run, body: readonly Node[], root: string, effects: Effects): Promise<unknown> {
  const call = (node: CallNode, path: string): Promise<unknown> => {
    if (node.kind === "sleep") return run.sleep(effects.repeatsNames ? "nap" : path, node.ms);
    if (node.kind === "wait") {
      const name = path.replace(/\W/g, "_");
      if (node.isSent) effects.expectSignal(name, path, node.ms);
      return run.waitFor(name, node.isSent ? {} : { timeout: node.ms });
    }
    if (node.kind !== "step") return effects.invoke(node, path);
    const isDoomed = ["fails", "hangs", "down"].includes(node.behavior);
    // A step that works needs one attempt. But an interruption would fail a step that has no other.
    const needed = node.behavior === "flaky" ? 3 : 2;
    return run.step(
      effects.repeatsNames ? `step ${node.id % 2}` : path,
      (step) => effects.attempt(node, path, step),
      {
        maxAttempts: needed + (isDoomed ? 0 : effects.spareAttempts),
        timeout: effects.timeoutMs,
        backoff: () => effects.backoffMs,
        undo: node.hasUndo ? (value, step) => effects.undo(path, value, step) : undefined,
      },
    );
  };

  /** Puts what timing has decided into a name. A replay that decides otherwise is then blocked. */
  const witness = async (path: string, decision: unknown): Promise<string> => {
    await run.sleep(`${path} saw ${JSON.stringify(decision)}`.slice(0, 200), 0);
    return "raced";
  };

  const block = async (nodes: readonly Node[], parent: string): Promise<unknown[]> => {
    const values: unknown[] = [];
    for (const node of nodes) {
      if (node.kind === "step" && node.isChange && !run.changed("change")) continue;
      values.push((await evaluate(node, `${parent}/${node.id}`)) ?? null);
    }
    return values;
  };

  const evaluate = async (node: Node, path: string): Promise<unknown> => {
    const branches = () => ("branches" in node ? node.branches.map((branch) => block(branch, path)) : []);
    const numbered = () => branches().map((branch, index) => branch.then(() => index));
    const failed = (error: { step?: string; name: string }) => error.step ?? error.name;
    switch (node.kind) {
      case "step": {
        const value = (await call(node, path)) as string;
        return value.slice(0, value.length - (node.size ?? 0));
      }
      case "enqueue":
        return void (await effects.enqueue(path));
      case "log":
        run.log.info(`[${path}]`);
        return run.write(`[${path}]`);
      case "throw":
        throw new Error(`thrown at ${path}`);
      case "loop": {
        const values: unknown[] = [];
        while (values.length < node.times) values.push(await block(node.body, `${path}.${values.length}`));
        return values;
      }
      case "try":
        return block(node.body, path).catch(() => block(node.handler, path));
      case "all":
        return Promise.all(branches());
      case "allSettled":
        return (await Promise.allSettled(branches())).map((one) => ("value" in one ? one.value : "rejected"));
      case "any":
        return witness(path, await Promise.any(numbered()));
      case "race":
        return witness(path, await Promise.race(numbered()).catch(failed));
      case "runRace": {
        const calls = Object.fromEntries(node.calls.map((one) => [one.id, call(one, `${path}/${one.id}`)]));
        for (const [id, promise] of Object.entries(calls)) {
          effects.losers?.add(`${path}/${id}`);
          promise.then(
            () => effects.losers?.delete(`${path}/${id}`),
            () => {},
          );
        }
        return witness(path, await run.race(calls).then(({ winner }) => winner, failed));
      }
      default:
        return call(node, path);
    }
  };
  return block(body, root);
}
