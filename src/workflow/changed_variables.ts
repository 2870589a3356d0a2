/**
 * Finds a step that changes a variable of its workflow's function. A replay skips the step, and so loses the
 * change. JavaScript has no way to watch a variable, so this reads the source of both functions.
 *
 * @module
 */
import { codeOf, type Declaration, declarationsIn, matchAt } from "../util/read_source.ts";

type Fn = (...args: never[]) => unknown;

/** A longer source is not read, because that could hold up the worker. */
const MAX_SOURCE_LENGTH = 50_000;

const NAME = String.raw`(?<![\w$.#/])([\w$]+)`;
const PROPERTY = String.raw`\s*(?:\??\.[\w$]+|\[(?:[^[\]]|\[[^[\]]*\])*\])`;
/** Captures a variable, the path to an object in it, and the last property. */
const PLACE = `${NAME}((?:${PROPERTY})*?)(${PROPERTY})?`;
const ASSIGNS = String.raw`\s*(?:(?:[-+*/%&|^]|\*\*|&&|\|\||\?\?|<<|>>>?)?=(?![=>])|\+\+|--)`;
const MUTATES = String.raw`(?<=\.(push|pop|shift|unshift|splice|sort|reverse|add|set|delete|clear))\(`;
const CHANGE = new RegExp(`${PLACE}(?:${ASSIGNS}|${MUTATES})`, "g");
const PREFIXED = new RegExp(String.raw`(?:\+\+|--|\bdelete )${PLACE}(?![\w$.[])`, "g");
const ASSIGNED = new RegExp(String.raw`\bObject\.assign\(\s*${NAME}((?:${PROPERTY})*)(,)`, "g");
/** Matches the left side of `[a, b] = …` and `({ a, b: c } = …)`. */
const UNPACKING = /(?<=[;{(>]\s*)[[{][\w$\s,:.]*[\]}](?=\s*=[^=>])/g;
const TARGET = new RegExp(String.raw`${NAME}(?=\s*[,\]}])`, "g");
const FROM_RUN =
  /\s*=\s*(?:await\s+)?(?:Promise\.all\(\[\s*)?[\w$]+\.(?:body|step|invoke|waitFor|receive)\b/y;

/** The finding for each step's source text, for each workflow's function. */
const findings = new WeakMap<Fn, Map<string, string | undefined>>();

/** Returns why a replay must not skip this step, or undefined if no write of the step is known. */
export function lostWrite(workflow: Fn, step: Fn, name: string): string | undefined {
  const [steps, source] = [findings.get(workflow) ?? new Map<string, string | undefined>(), textOf(step)];
  if (!steps.has(source))
    findings.set(workflow, steps.set(source, changedVariable(textOf(workflow), source)));
  const variable = steps.get(source);
  return (
    variable &&
    `Step "${name}" changes the variable ${variable}, and a replay has lost that change. If later code needs the value, return it from a step with a new name, and restart the run from this step. Otherwise remove the change`
  );
}

/** Returns the name of a variable that the workflow declares, and that a step written inside it changes. */
export function changedVariable(workflow: string, step: string): string | undefined {
  if (Math.max(workflow.length, step.length) > MAX_SOURCE_LENGTH) return undefined;
  const stepCode = codeOf(step);
  const own = new Set(declarationsIn(stepCode).flatMap(({ names }) => names));
  const changes = changesIn(stepCode).filter(({ name }) => !own.has(name));
  // The fields of a class look like assignments.
  if (changes.length === 0 || /\bclass\b/.test(stepCode)) return undefined;
  const code = codeOf(workflow);
  const place = code.indexOf(stepCode);
  const visible = declarationsIn(code).filter(({ at, scope }) => at < place && place < scope.end);
  return changes.find((change) => {
    const declaration = visible.findLast(({ names }) => names.includes(change.name));
    return declaration && isLost(change, declaration, code);
  })?.name;
}

/** A mock or a proxy may have another `toString`. */
function textOf(fn: Fn): string {
  return Function.prototype.toString.call(fn);
}

interface Change {
  readonly name: string;
  /** The path to the changed object, such as `.items` for `state.items.push(1)`. Unset for `name = 1`. */
  readonly path?: string | undefined;
  readonly method?: string | undefined;
}

function changesIn(code: string): Change[] {
  const matches = [CHANGE, PREFIXED, ASSIGNED].flatMap((pattern) => [...code.matchAll(pattern)]);
  const direct = matches.map(([, name = "", path, last, method]) => ({ name, path: last && path, method }));
  const unpacked = (code.match(UNPACKING) ?? []).flatMap((pattern) => pattern.match(TARGET) ?? []);
  return [...direct, ...unpacked.map((name) => ({ name }))];
}

/** False unless the changed value is certain to be the function's own. A client may have a `set` method too. */
function isLost({ path, method }: Change, { at, isParameter, scope }: Declaration, code: string): boolean {
  if (path === undefined) return !isParameter;
  const isFromRun = isParameter ? /^\.body\b/.test(path) && scope.start === 0 : matchAt(FROM_RUN, code, at);
  // A step may return a date of a library, whose `add` and `set` change nothing.
  if (isFromRun) return method !== "add" && method !== "set";
  const field = /[\w$]*$/.exec(path)?.[0].replaceAll("$", "\\$");
  const inObject = path && String.raw`\{[^;]*?(?<![\w$])${field}:\s*`;
  const literal = method ? String.raw`\[|new (?:Map|Set)\b` : "[[{]";
  return matchAt(new RegExp(String.raw`\s*=\s*${inObject}(?:${literal})`, "y"), code, at) !== null;
}
