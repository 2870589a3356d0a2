/**
 * Connects an `eddy` command with the app that it has loaded. The hooks are kept on `globalThis`, because the
 * app may use another copy of Eddy.
 *
 * @module
 */
import type { LogSink } from "../../../src/log.ts";

interface CommandHooks {
  /** Receives each result of `createJobs` that has handlers. Set while a file loads. */
  onCreate?: ((jobs: unknown) => void) | undefined;
  /** Called by `jobs.start()`. Set while a file loads. */
  onStart?: (() => void) | undefined;
  /** Set by `eddy serve`. */
  server?: {
    /** The worker's log, unless the app has its own. */
    readonly log: LogSink;
    /** Ends the app's drains and streams. */
    readonly stopping: AbortSignal;
    waitUntil(work: Promise<unknown>): void;
  };
}

const HOOKS = Symbol.for("eddy.command-hooks");

/** Returns the hooks of this process. Outside a command, none is set. */
export function commandHooks(): CommandHooks {
  const globals = globalThis as { [HOOKS]?: CommandHooks };
  globals[HOOKS] ??= {};
  return globals[HOOKS];
}
