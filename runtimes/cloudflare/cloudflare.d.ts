/**
 * The part of the runtime's module that Eddy uses. A project with `@cloudflare/workers-types` gets the whole
 * module from there.
 */
declare module "cloudflare:workers" {
  export const env: object;
  export function waitUntil(promise: Promise<unknown>): void;
  export function withEnv(env: unknown, run: () => unknown): unknown;
  export abstract class DurableObject<Env = unknown> {
    __DURABLE_OBJECT_BRAND: never;
    protected ctx: import("./types.ts").ObjectContext;
    protected env: Env;
    constructor(ctx: import("./types.ts").ObjectContext, env: Env);
  }
}
