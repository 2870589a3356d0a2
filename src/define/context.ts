/**
 * The types of an app's context: the value that handlers and steps get as `context`.
 *
 * @module
 */

/**
 * Declare the type of your app's context here, once. Name the module that you import from, which may be
 * `eddy/workers`.
 *
 * @example
 * ```ts
 * declare module "eddy/app" {
 *   interface Register {
 *     context: { db: Database };
 *   }
 * }
 * ```
 */
// deno-lint-ignore no-empty-interface
export /* biome-ignore lint/suspicious/noEmptyInterface: apps add to it */ interface Register {}

export type AppContext = Register extends { context: infer Context } ? Context : unknown;

interface HasContext {
  /** The value that the option `context` of `createJobs` has made for this attempt. It is never stored. */
  readonly context: AppContext;
}

export type WithContext = unknown extends AppContext ? Partial<HasContext> : HasContext;

/** The job that a context is made for. */
export interface ContextRequest {
  readonly queue: string;
  readonly id: string;
  readonly headers: Readonly<Record<string, string>>;
}

export type CreateContext = (job: ContextRequest) => unknown;
