/**
 * Copies of objects that cannot be stored whole. A copy has the object's data, and its other parts throw.
 *
 * @module
 */
import { InvalidOptionError } from "../errors.ts";
import { isSecretField } from "../util/secret_fields.ts";
import { builtInClassOf } from "./json_losses.ts";
import { classNamed, isProxy, registeredNameOf } from "./value_classes.ts";

/** `fields` are the enumerable fields that were left out. `others` are methods, getters and hidden fields. */
type Losses = [source: string, className: string, fields: string[], others: string[]];
type Entries = [unknown, unknown][];
/** The empty shell comes first, so that a cycle can refer to it. Equal `Losses` are stored once, as JSON. */
type StoredCopy = [shell: object | "Error" | "Function", losses: string, content?: [object, Entries]];
type StoredInstance = [source: string, name: string, data?: unknown];

const INSPECT: symbol = Symbol.for("nodejs.util.inspect.custom");
/** Runtimes read these from any object. */
const PROBED: readonly PropertyKey[] = ["constructor", Symbol.toStringTag, INSPECT];
/** Stands among `others` for the fields that a `Proxy` may serve without listing them. */
const ANY_FIELD = "*";
/** The language asks any object for these, so they stay undefined unless the original has listed them. */
const OPTIONAL = /^(then|toJSON|Symbol\(.*)$/;
const KEPT_BY_DEVALUE =
  /^(Date|RegExp|URL|URLSearchParams|Number|String|Boolean|BigInt|ArrayBuffer|DataView|\w+\d(Clamped)?Array|Temporal\.\w+)$/;

const copies: WeakMap<object, Losses> = new WeakMap();
/** Stand-ins for instances that this process cannot decode. */
const undecoded: WeakMap<object, StoredInstance> = new WeakMap();

/** Returns devalue's reducers for one value. Without a `source` for its errors, they refuse to make a copy. */
export function reducers(
  source: string | undefined,
): Record<"Instance" | "Copy", (part: unknown) => unknown> {
  const inInstances = new Set<unknown>();
  const withCode = new Map<unknown, boolean>();
  const hasCodeOnce = (part: unknown): boolean => {
    if (!withCode.has(part)) withCode.set(part, hasCode(part));
    return withCode.get(part) as boolean;
  };
  return {
    Instance(part): StoredInstance | undefined {
      if (!isObject(part)) return undefined;
      const name = registeredNameOf(part);
      return name === undefined
        ? undecoded.get(part)
        : [source ?? "The value", name, classNamed(name)?.encode(part)];
    },
    Copy(part): StoredCopy | undefined {
      if (!isObject(part) || isBuiltIn(part)) return undefined;
      const copy = storedCopy(part, source ?? "", inInstances, hasCodeOnce);
      if (copy !== undefined && source === undefined) throw new TypeError("it would not come back whole");
      return copy;
    },
  };
}

/** Returns devalue's revivers. With `isShown`, they return only data, which never throws. */
export function revivers(isShown: boolean): {
  Copy(copy: StoredCopy): unknown;
  Instance(one: StoredInstance): unknown;
} {
  const parsed = new Map<string, Losses>();
  const lossesIn = (json: string): Losses => {
    if (!parsed.has(json)) parsed.set(json, JSON.parse(json));
    return parsed.get(json) as Losses;
  };
  return {
    Copy: (copy) => revivedCopy(copy, lossesIn(copy[1]), isShown),
    Instance: (one) => revivedInstance(one, isShown),
  };
}

/** Returns the data of a copy without the parts that throw, and any other value as it is. */
export function dataOf(value: unknown): unknown {
  if (!isObject(value)) return value;
  if (undecoded.has(value)) return undecoded.get(value)?.[2];
  if (!copies.has(value)) return value;
  if (value instanceof Map) return new Map(entriesOf(value));
  if (value instanceof Set) return new Set(Set.prototype.values.call(value));
  return Object.assign(Array.isArray(value) ? [] : {}, fieldsOf(value));
}

/** Returns undefined if devalue keeps the object as it is. */
function storedCopy(
  part: object,
  source: string,
  inInstances: Set<unknown>,
  hasCode: (part: unknown) => boolean,
): StoredCopy | undefined {
  const shell = shellOf(part);
  const earlier = copies.get(part);
  const isInstance = !isPlain(part);
  const fields = earlier === undefined && isInstance && isConnection(part) ? {} : fieldsOf(part);
  for (const [name, field] of Object.entries(fields)) {
    if (isInstance) inInstances.add(field);
    const isSecret =
      earlier === undefined &&
      isSecretField(name) &&
      (hasCode(part) || hasCode(field) || (name === "headers" && inInstances.has(part)));
    if (isSecret || typeof field === "symbol") delete fields[name];
  }
  const isLost = (name: string): boolean => !Object.hasOwn(fields, name);
  const lost = Object.keys(part).filter(isLost);
  const others = earlier?.[3] ?? namesOf(part).filter(isLost);
  const last = Object.keys(fields).at(-1);
  const hasNoExtras =
    last === undefined || (Array.isArray(part) ? /^\d+$/.test(last) : builtInClassOf(part) === "Object");
  if (!isInstance && others.length === 0 && hasNoExtras) return undefined;
  const className = earlier?.[1] ?? (part.constructor?.name || builtInClassOf(part));
  const losses: Losses = [earlier?.[0] ?? source, className, lost, others];
  return [shell, JSON.stringify(losses), [fields, entriesOf(part)]];
}

function revivedCopy(stored: StoredCopy, losses: Losses, isShown: boolean): object {
  const [source, className, lost, others] = losses;
  const refuse = (what: string): never => {
    const register = ["Object", "Function"].includes(className)
      ? ""
      : ", or register the class with createJobs({ classes })";
    throw new InvalidOptionError(
      `${source} has a copy of ${className}, whose ${what} was not stored. Use it inside the step and return plain data${register}`,
    );
  };
  if (typeof stored[0] === "string")
    stored[0] = isShown ? {} : stored[0] === "Error" ? new Error() : () => refuse("code");
  const [copy, , content] = stored as [object, string, StoredCopy[2]];
  // In a cycle, devalue asks for the copy before it has read the content, and again afterwards.
  if (content === undefined) return copy;
  Object.assign(copy, content[0]);
  for (const [key, value] of content[1])
    copy instanceof Map ? copy.set(key, value) : (copy as Set<unknown>).add(key);
  if (isShown) return copy;
  copies.set(copy, losses);
  const base = Object.getPrototypeOf(copy);
  return guarded(
    copy,
    lost,
    (name) =>
      others.includes(name) || (others.includes(ANY_FIELD) && !(name in base) && !OPTIONAL.test(name)),
    (name) => refuse(`"${name}"`),
  );
}

function revivedInstance(stored: StoredInstance, isShown: boolean): unknown {
  const [source, name, data] = stored;
  const known = classNamed(name);
  let why = known
    ? "refers to itself. Let encode leave out that cycle"
    : "is not registered here. Add it to createJobs({ classes })";
  try {
    if (known && 2 in stored) return known.decode(data);
  } catch (error) {
    why = `cannot be decoded: ${error}. Let decode accept what was stored`;
  }
  if (isShown) return data;
  const standIn = guarded(
    {},
    ["data"],
    (key) => key !== "then",
    () => {
      throw new InvalidOptionError(`${source} has an instance of ${name}, which ${why}`);
    },
  );
  undecoded.set(standIn, stored);
  return standIn;
}

/** Lets the lost parts of a copy throw. Lost `fields` stay enumerable, so a spread cannot hide the loss. */
function guarded(
  copy: object,
  fields: readonly string[],
  isLost: (name: string) => boolean,
  refuse: (name: string) => never,
): object {
  for (const name of fields)
    Object.defineProperty(copy, name, { enumerable: true, configurable: true, get: () => refuse(name) });
  const base = Object.create(Object.getPrototypeOf(copy), {
    [INSPECT]: { value: () => (shown ??= dataOf(copy)) },
  });
  // The same object each time, so that the console sees cycles.
  let shown: unknown;
  const throws = (key: PropertyKey): boolean => !PROBED.includes(key) && isLost(String(key));
  const prototype = new Proxy(base, {
    get: (_, key, receiver) => (throws(key) ? refuse(String(key)) : Reflect.get(base, key, receiver)),
    has: (_, key) => throws(key) || key in base,
  });
  return Object.setPrototypeOf(copy, prototype);
}

function shellOf(part: object): StoredCopy[0] {
  if (typeof part === "function") return "Function";
  if (part instanceof Error) return "Error";
  if (Array.isArray(part)) return new Array(part.length);
  return part instanceof Map ? new Map() : part instanceof Set ? new Set() : {};
}

function entriesOf(part: object): Entries {
  if (part instanceof Map) return [...Map.prototype.entries.call(part)];
  return part instanceof Set ? [...Set.prototype.entries.call(part)] : [];
}

function fieldsOf(part: object): Record<string, unknown> {
  const ofError =
    part instanceof Error
      ? ["name", "message", "stack", "cause", "errors"].filter((name) => name in part)
      : [];
  const fields: Record<string, unknown> = Object.create(null);
  for (const name of [...ofError, ...Object.keys(part)]) {
    try {
      fields[name] = Reflect.get(part, name);
    } catch {
      // The field throws in the copy too.
    }
  }
  return fields;
}

/** Returns the names of all that an object has beyond its shell. */
function namesOf(part: object): string[] {
  const keys = Reflect.ownKeys(part).filter((key) => key !== "length" || !Array.isArray(part));
  if (!isPlain(part) && !Array.isArray(part) && isProxy(part)) keys.push(ANY_FIELD);
  for (
    let from = Object.getPrototypeOf(part);
    !isBase(from) && from !== Error.prototype && from !== Function.prototype;
    from = Object.getPrototypeOf(from)
  )
    keys.push(...Reflect.ownKeys(from), ...(isProxy(from) ? [ANY_FIELD] : []));
  return [...new Set(keys.map(String))];
}

/** True for the prototype of plain data, also in another realm, such as a test runner's. */
function isBase(prototype: object | null): boolean {
  if (prototype === null || prototype === Map.prototype || prototype === Set.prototype) return true;
  return Array.isArray(prototype) || Object.hasOwn(prototype, "isPrototypeOf");
}

function isPlain(part: object): boolean {
  return isBase(Object.getPrototypeOf(part));
}

function isObject(part: unknown): part is object {
  return Object(part) === part;
}

/** False for a subclass, which would come back as its base class. */
function isBuiltIn(part: object): boolean {
  const tag = builtInClassOf(part);
  if (tag === "Map" || tag === "Set") return part.constructor.name === tag && !(part instanceof Object);
  return KEPT_BY_DEVALUE.test(tag) && tag.split(".").at(-1) === part.constructor?.name;
}

/** True for an unregistered instance, and for an object with a function. */
function hasCode(part: unknown): boolean {
  if (!isObject(part) || copies.has(part) || undecoded.has(part) || isBuiltIn(part) || registeredNameOf(part))
    return false;
  return !isPlain(part) || Object.values(fieldsOf(part)).some((field) => typeof field === "function");
}

/** True for clients, pools, sockets and streams. */
function isConnection(part: object): boolean {
  const has = (method: string): boolean => typeof Reflect.get(part, method) === "function";
  return typeof part === "function" || ["on", "connect", "$connect", "transaction"].some(has);
}
