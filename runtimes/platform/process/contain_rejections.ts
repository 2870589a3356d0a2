/**
 * Keeps the unhandled rejections of one task from the process. The app's listeners step aside until the
 * runtime has reported those.
 *
 * Node reports them before its next task. Bun, and Deno before 2.7, report those of many tasks together, in
 * order. So on Bun and Deno, two more rejections mark where the task's own begin and end.
 *
 * @module
 */
import type { Platform } from "../../../src/platform.ts";

type Listener = (reason: unknown, promise: Promise<unknown>) => void;
/** Returns false if the rejection is the app's. */
type Filter = (...rejection: Parameters<Listener>) => boolean;

interface Globals {
  dispatchEvent(event: Event): boolean;
  addEventListener(type: string, listener: (event: Event) => void): void;
  removeEventListener(type: string, listener: (event: Event) => void): void;
  readonly process: {
    readonly execArgv: readonly string[];
    getBuiltinModule(name: "bun:test"): { describe(): void };
    emit(event: string, ...args: Parameters<Listener>): boolean;
    rawListeners(event: string): Listener[];
    on(event: string, listener: Listener): void;
    off(event: string, listener: Listener): void;
  };
}

const globals = globalThis as unknown as Globals;

export function containRejections(setImmediate: (fn: () => void) => unknown): Platform["containRejections"] {
  // On workerd, a rejection ends nothing.
  if ("WebSocketPair" in globalThis) return undefined;
  const divert = "Bun" in globalThis || "Deno" in globalThis ? divertBetweenMarks : divertProcess;
  return (run, report) =>
    new Promise((resolve, reject) => {
      let restore: () => void;
      setImmediate(() => {
        restore = divert((reason, promise) => {
          // Otherwise Node prints a warning when the promise is awaited later.
          promise.catch(() => {});
          report(reason);
        });
        try {
          run();
        } catch (error) {
          reject(error);
        }
      });
      setImmediate(() => {
        restore();
        resolve();
      });
    });
}

function divertProcess(listener: Listener): () => void {
  const { process } = globals;
  const restores = Object.entries({ unhandledRejection: listener, rejectionHandled: () => {} }).map(
    ([event, own]) => {
      const others = process.rawListeners(event);
      process.on(event, own);
      for (const other of others) process.off(event, other);
      return (): void => {
        for (const other of others) process.on(event, other);
        process.off(event, own);
      };
    },
  );
  return () => {
    for (const restore of restores) restore();
  };
}

/** The marks that the runtime has not reported yet, each with the listener for the rejections after it. */
const marks = new Map<unknown, Listener | undefined>();
let canMark: boolean | undefined;

function divertBetweenMarks(listener: Listener): () => void {
  canMark ??= onlyListenersHear();
  if (!canMark) return () => {};
  if (marks.size === 0) readMarks();
  const [first, last] = [Symbol(), Symbol()];
  marks.set(first, listener).set(last, undefined);
  void Promise.reject(first);
  return () => void Promise.reject(last);
}

function readMarks(): void {
  let listener: Listener | undefined;
  const restore = ("Bun" in globalThis ? filterProcess : filterEvents)((reason, promise) => {
    if (!marks.has(reason)) {
      listener?.(reason, promise);
      return listener !== undefined;
    }
    listener = marks.get(reason);
    marks.delete(reason);
    if (marks.size === 0) restore();
    return true;
  });
}

/** The app gets its own rejections when its listeners are back. */
function filterProcess(filter: Filter): () => void {
  const ofApp: Parameters<Listener>[] = [];
  const restore = divertProcess((...rejection) => filter(...rejection) || ofApp.push(rejection));
  return () => {
    restore();
    for (const one of ofApp)
      if (!globals.process.emit("unhandledRejection", ...one)) void Promise.reject(one[0]);
  };
}

/**
 * Deno dispatches an event before it asks `process`. No listener can get ahead of the app's earlier ones, so
 * this also wraps `dispatchEvent`. Where Deno bypasses the wrapper, the listener still saves the process.
 */
function filterEvents(filter: Filter): () => void {
  const take = (event: Event): boolean => {
    const { reason, promise } = event as Event & { reason: unknown; promise: Promise<unknown> };
    if (event.type !== "unhandledrejection" || !filter(reason, promise)) return false;
    event.preventDefault();
    event.stopImmediatePropagation();
    return true;
  };
  const { dispatchEvent } = globals;
  Reflect.set(globals, "dispatchEvent", (event: Event) => !take(event) && dispatchEvent.call(globals, event));
  globals.addEventListener("unhandledrejection", take);
  return () => {
    Reflect.set(globals, "dispatchEvent", dispatchEvent);
    globals.removeEventListener("unhandledrejection", take);
  };
}

/** False under `bun test` and some flags, where a rejection counts as a fault despite a listener. */
export function onlyListenersHear(): boolean {
  const { process } = globals;
  if (/--unhandled-rejections[= ](strict|warn)/.test(process.execArgv.join(" "))) return false;
  if (!("Bun" in globalThis)) return true;
  try {
    // Without arguments it always throws, and adds nothing to the running test.
    process.getBuiltinModule("bun:test").describe();
  } catch (error) {
    return String(error).includes("outside of the test runner");
  }
  return false;
}
