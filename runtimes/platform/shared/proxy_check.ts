/**
 * Lets workflows recognise a `Proxy`, on the runtimes that have `node:util`.
 *
 * @module
 */
import { setProxyCheck } from "../../../src/define/value_classes.ts";

interface Globals {
  readonly process?: {
    getBuiltinModule?(name: "node:util"): { types: { isProxy(value: unknown): boolean } } | undefined;
  };
}

/** The module is loaded only when a step returns an instance. */
export function registerProxyCheck(): void {
  const { process } = globalThis as Globals;
  setProxyCheck((value) => process?.getBuiltinModule?.("node:util")?.types.isProxy(value) === true);
}
