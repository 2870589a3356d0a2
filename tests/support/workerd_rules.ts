/**
 * Runs inside workerd before the tested code, and applies Cloudflare's limits that a local workerd lacks.
 *
 * - The requests of each invocation (fetches, redirects, WebSockets and calls of objects) are counted, and
 *   refused above a limit.
 * - An object's requests count for its newest event, whichever event led to them. In workerd's source,
 *   `IoContext::IncomingRequest::delivered` makes each event the current one and calls `topUpActor`.
 * - An object's calls are nested in its newest event too, and refused beyond a depth. An alarm has depth 1.
 * - Six requests at a time may wait for their response headers. Further ones are queued.
 * - The clock stands still while code computes, and moves only with I/O.
 * - An invocation that exceeds the wall limit is cut off. Nothing that it waits for arrives.
 *
 * @module
 */
import { AsyncLocalStorage } from "node:async_hooks";

/** The limits. Missing or `null`: no limit. */
export interface Rules {
  readonly requests?: number | null;
  readonly connections?: number | null;
  /** True if all events of an object share its connections. Cloudflare's manual leaves that open. */
  readonly sharedConnections?: boolean;
  readonly wallMs?: number | null;
  /** The most nested invocations. Cloudflare allows 16. */
  readonly depth?: number;
  /** False for an object whose first event pays for all later ones. */
  readonly renews?: boolean;
  readonly frozenClock?: boolean;
  /**
   * True to hide the machine's load from the frozen clock. Each I/O then takes a millisecond, and timers and
   * the wall limit count only the time in which their invocation is idle.
   */
  readonly steadyClock?: boolean;
}

/** The record of an invocation. */
export interface InvocationRecord {
  readonly kind: string;
  /** Its requests, including refused ones. */
  readonly requests: number;
  readonly refused: number;
  /** Its calls of objects, which count as requests too. */
  readonly objectCalls: number;
  /** The most connections that were open at the same time. */
  readonly connections: number;
  /** On the real clock. */
  readonly ms: number;
  readonly cut: boolean;
  readonly error: string | null;
}

interface Invocation {
  readonly kind: string;
  readonly startedAt: number;
  readonly depth: number;
  /** The object whose event this is. */
  readonly object: object | undefined;
  /** Set at its end. An object's work may go on, and be refused. */
  recordAgain?: () => void;
  requests: number;
  refused: number;
  objectCalls: number;
  readonly connections: { open: number; readonly waiting: (() => void)[] };
  mostOpen: number;
  /** The responses and bodies that it waits for. */
  awaited: number;
  cut: boolean;
}

const current = new AsyncLocalStorage<Invocation>();
// Eddy leaves a request's context through such a signal. Production's limits still apply there.
const timeoutSignal = AbortSignal.timeout.bind(AbortSignal);
AbortSignal.timeout = (ms) => {
  const signal = timeoutSignal(ms);
  const invocation = current.getStore();
  if (ms > 0 || invocation === undefined) return signal;
  const inner = new AbortController();
  signal.addEventListener("abort", () => current.run(invocation, () => inner.abort(signal.reason)));
  return inner.signal;
};
const newestEvents = new WeakMap<object, Invocation>();
const records: InvocationRecord[] = [];
const never = new Promise<never>(() => {});

const real = {
  now: Date.now,
  fetch: globalThis.fetch.bind(globalThis),
  setTimeout: globalThis.setTimeout.bind(globalThis),
  Date: globalThis.Date,
  WebSocket: globalThis.WebSocket,
};

/** The name under which test handlers find a clock that keeps running, to compute for some time. */
const REAL_NOW = "eddyRealNow";
/** The name of a `fetch` that the limits count but Eddy cannot see, like that of a service binding. */
const BINDING_FETCH = "eddyBindingFetch";

let rules: Rules = {};
let frozenAt = 0;

/** Call for each I/O, which lets the clock move. */
function tick(): void {
  frozenAt = rules.steadyClock && frozenAt > 0 ? Math.min(real.now(), frozenAt + 1) : real.now();
}

/** Calls `fn` after `ms` on the steady clock, or else on the real one. `clearTimeout` takes the result. */
function after(ms: number, invocation: Invocation | undefined, fn: () => void): unknown {
  if (!rules.steadyClock) return real.setTimeout(fn, ms);
  const dueAt = frozenAt + ms;
  const timer = setInterval(() => {
    if (frozenAt < dueAt && !invocation?.awaited) tick();
    if (frozenAt < dueAt) return;
    clearInterval(timer);
    fn();
  }, 1);
  return timer;
}

/** Passes an event from outside on, unless the invocation was cut off. */
async function incoming<T>(value: Promise<T>): Promise<T> {
  const invocation = current.getStore();
  if (invocation) invocation.awaited += 1;
  try {
    return await value;
  } finally {
    if (invocation) invocation.awaited -= 1;
    tick();
    if (invocation?.cut) await never;
  }
}

/** Applies the limits. Call once, before anything else is loaded. */
export function install(imposed: Rules): void {
  rules = imposed;
  Object.assign(globalThis, { [REAL_NOW]: real.now, [BINDING_FETCH]: guardedFetch });
  globalThis.fetch = ((input: RequestInfo, init?: RequestInit) =>
    guardedFetch(input, init)) as typeof globalThis.fetch;
  globalThis.setTimeout = guardedTimeout as typeof globalThis.setTimeout;
  globalThis.WebSocket = guardedSocket(real.WebSocket);
  if (imposed.frozenClock === true) freeze();
}

/** Returns the invocation that a request counts for. */
function charged(): Invocation | undefined {
  const invocation = current.getStore();
  return invocation?.object ? newestEvents.get(invocation.object) : invocation;
}

function refuse(invocation: Invocation, message: string): never {
  invocation.refused += 1;
  invocation.recordAgain?.();
  throw new Error(message);
}

function count(): Invocation | undefined {
  const invocation = charged();
  if (invocation === undefined) return undefined;
  invocation.requests += 1;
  if (invocation.requests > (rules.requests ?? Number.POSITIVE_INFINITY))
    refuse(invocation, "Too many subrequests by single Worker invocation.");
  return current.getStore();
}

const nesting = new WeakSet<object>();

/** Makes all stubs send their depth as a last argument, however the code came by its binding. */
function passDepth(env: Bindings): void {
  const namespace = Object.values(env).find(isNamespace);
  const prototype = namespace && (Object.getPrototypeOf(namespace) as Namespace);
  if (rules.depth === undefined || prototype === undefined || nesting.has(prototype)) return;
  nesting.add(prototype);
  const { get } = prototype;
  prototype.get = function (id) {
    const stub = get.call(this, id);
    return new Proxy(stub, {
      get:
        (_, name: string) =>
        async (...args: unknown[]) => {
          const caller = charged();
          const nestedAt = (caller?.depth ?? 1) + 1;
          if (caller && nestedAt > (rules.depth as number))
            refuse(caller, "Subrequest depth limit exceeded.");
          return await (stub[name] as Method)(...args, ...(name === "fetch" ? [] : [{ nestedAt }]));
        },
    });
  };
}

async function guardedFetch(input: RequestInfo, init?: RequestInit): Promise<Response> {
  const invocation = count();
  if (invocation === undefined) return await real.fetch(input, init);
  if (invocation.cut) await never;
  // The runtime reads the arguments at once, even if it queues the request.
  const request = new Request(input, init);
  await connect(invocation);
  try {
    const response = await incoming(real.fetch(request));
    if (response.redirected) count();
    return watched(response);
  } finally {
    invocation.connections.open -= 1;
    invocation.connections.waiting.shift()?.();
  }
}

async function connect(invocation: Invocation): Promise<void> {
  while (invocation.connections.open >= (rules.connections ?? Number.POSITIVE_INFINITY))
    await new Promise<void>((resolve) => invocation.connections.waiting.push(resolve));
  invocation.connections.open += 1;
  invocation.mostOpen = Math.max(invocation.mostOpen, invocation.connections.open);
}

/** Wraps a response, so that reading its body moves the clock. */
function watched(response: Response): Response {
  if (response.body === null) return response;
  const reader = response.body.getReader();
  const body = new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const { done, value } = await incoming(reader.read());
        if (done) controller.close();
        else controller.enqueue(value);
      },
      cancel: (reason) => reader.cancel(reason),
    },
    { highWaterMark: 0 },
  );
  return Object.defineProperty(new Response(body, response), "redirected", { value: response.redirected });
}

function guardedTimeout(fn: (...args: unknown[]) => void, ms?: number, ...args: unknown[]): unknown {
  const invocation = current.getStore();
  return after(ms ?? 0, invocation, () => {
    if (invocation?.cut) return;
    tick();
    fn(...args);
  });
}

function guardedSocket(Real: typeof WebSocket): typeof WebSocket {
  return new Proxy(Real, {
    construct(target, args: [string]) {
      const invocation = count();
      const socket = new target(...args);
      // The first listener, so that the clock has moved before others run.
      for (const event of ["open", "message", "close", "error"]) {
        socket.addEventListener(event, (heard) => {
          if (invocation?.cut) heard.stopImmediatePropagation();
          tick();
        });
      }
      return socket;
    },
  });
}

function freeze(): void {
  tick();
  const FrozenDate = new Proxy(real.Date, {
    construct: (target, args: []) => (args.length === 0 ? new target(frozenAt) : new target(...args)),
    get: (target, key, receiver) => (key === "now" ? () => frozenAt : Reflect.get(target, key, receiver)),
  });
  globalThis.Date = FrozenDate;
  Object.defineProperty(performance, "now", { value: () => frozenAt, configurable: true });
}

/** Runs an invocation with the limits, including everything in its `waitUntil`. */
export async function invocation<T>(
  kind: string,
  run: (waitUntil: (promise: Promise<unknown>) => void) => Promise<T>,
  object?: object,
  depth = 1,
): Promise<T> {
  const earlier = object && rules.sharedConnections ? newestEvents.get(object) : undefined;
  const one: Invocation = {
    kind,
    depth,
    object,
    startedAt: real.now(),
    requests: 0,
    refused: 0,
    objectCalls: 0,
    connections: earlier?.connections ?? { open: 0, waiting: [] },
    mostOpen: 0,
    awaited: 0,
    cut: false,
  };
  if (object && (rules.renews !== false || !newestEvents.has(object))) newestEvents.set(object, one);
  tick();
  const waitedFor: Promise<unknown>[] = [];
  const done = current.run(one, async () => {
    try {
      return await run((promise) => waitedFor.push(promise));
    } finally {
      while (waitedFor.length > 0) await Promise.allSettled(waitedFor.splice(0));
    }
  });
  const record = (error: string | null) => {
    const { requests, refused, objectCalls, mostOpen: connections, cut } = one;
    const ms = real.now() - one.startedAt;
    records.push({ kind, requests, refused, objectCalls, connections, ms, cut, error });
    one.recordAgain = () => record(error);
  };
  try {
    const { wallMs } = rules;
    const result = await (typeof wallMs === "number" ? Promise.race([done, wall(one, wallMs)]) : done);
    record(null);
    return result;
  } catch (error) {
    record(String(error).slice(0, 300));
    throw error;
  }
}

function wall(one: Invocation, ms: number): Promise<never> {
  return new Promise((_, reject) => {
    after(ms, one, () => {
      one.cut = true;
      reject(new Error("The invocation was cut off at its wall limit"));
    });
  });
}

interface Context {
  waitUntil(promise: Promise<unknown>): void;
}
interface Handler {
  fetch?(request: Request, env: Bindings, ctx: Context): Promise<Response>;
  scheduled?(event: unknown, env: Bindings, ctx: Context): Promise<void>;
  queue?(batch: unknown, env: Bindings, ctx: Context): Promise<void>;
}
type Bindings = Record<string, unknown>;

/**
 * Wraps a Worker's handler with the limits. `GET /__rules` returns the records and clears them. `POST
 * /__rules` changes the limits.
 */
export function handlerUnderRules(handler: Handler): Handler {
  return {
    async fetch(request, env, ctx) {
      if (new URL(request.url).pathname === "/__rules") {
        if (request.method === "POST") rules = { ...rules, ...((await request.json()) as Rules) };
        return Response.json(records.splice(0));
      }
      // A stream of events ends only if it is read, so its response cannot wait for the invocation's end.
      const stream = Promise.withResolvers<Response>();
      const ended = invocation("fetch", async (waitUntil) => {
        const response = (await handler.fetch?.(request, wrapped(env), { waitUntil })) as Response;
        if (response?.headers.get("content-type") === "text/event-stream") stream.resolve(response);
        return response;
      });
      ctx.waitUntil(ended.catch(() => {}));
      return await Promise.race([ended, stream.promise]);
    },
    async scheduled(event, env) {
      await invocation(
        "scheduled",
        async (waitUntil) => await handler.scheduled?.(event, wrapped(env), { waitUntil }),
      );
    },
    async queue(batch, env) {
      await invocation(
        "queue",
        async (waitUntil) => await handler.queue?.(batch, wrapped(env), { waitUntil }),
      );
    },
  };
}

type ObjectClass = new (...args: never[]) => object;

/** Wraps an object's class, so that its events are invocations with limits. */
export function objectUnderRules<C extends ObjectClass>(Class: C): C {
  class Under extends (Class as unknown as new (...args: unknown[]) => object) {
    constructor(ctx: unknown, env: Bindings) {
      passDepth(env);
      super(ctx, env);
    }
  }
  for (const name of methodsOf(Class)) {
    const method = Reflect.get(Class.prototype, name) as (...args: unknown[]) => unknown;
    Object.defineProperty(Under.prototype, name, {
      value(this: object, ...args: unknown[]) {
        const { nestedAt } = Object(args.at(-1));
        if (nestedAt !== undefined) args.pop();
        const depth = nestedAt ?? (name === "alarm" ? 1 : 2);
        return invocation(name, async () => await method.apply(this, args), this, depth);
      },
    });
  }
  return Under as unknown as C;
}

/** Returns the names of the methods of a class and its base classes, without the runtime's own. */
function methodsOf(Class: ObjectClass): Set<string> {
  const names = new Set<string>();
  for (
    let one: object = Class.prototype;
    Object.getPrototypeOf(Object.getPrototypeOf(one)) !== null;
    one = Object.getPrototypeOf(one)
  ) {
    for (const name of Object.getOwnPropertyNames(one)) {
      if (name !== "constructor" && typeof Reflect.get(Class.prototype, name) === "function") names.add(name);
    }
  }
  return names;
}

/** Wraps bindings, so that their calls are counted and move the clock. */
function wrapped(env: Bindings): Bindings {
  return Object.fromEntries(
    Object.entries(env).map(([name, binding]) => [
      name,
      isNamespace(binding) ? namespaceUnderRules(binding) : binding,
    ]),
  );
}

function isNamespace(binding: unknown): binding is Namespace {
  // The binding of static assets has a method of every name.
  return typeof Object(binding).idFromName === "function" && Object(binding).fetch === undefined;
}

type Method = (...args: unknown[]) => Promise<unknown>;

interface Namespace {
  idFromName(name: string): unknown;
  get(id: unknown): Record<string, (...args: unknown[]) => Promise<unknown>>;
}

function namespaceUnderRules(namespace: Namespace): Namespace {
  return {
    idFromName: (name) => namespace.idFromName(name),
    get: (id) => {
      const stub = namespace.get(id);
      return new Proxy(stub, {
        get:
          (_, name: string) =>
          async (...args: unknown[]) => {
            const invocation = count();
            if (invocation !== undefined) invocation.objectCalls += 1;
            return await incoming((stub[name] as (...all: unknown[]) => Promise<unknown>)(...args));
          },
      });
    },
  };
}
