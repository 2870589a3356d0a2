/**
 * Restores two rules of ES modules in the files that jiti compiles: an import resolves only when its module
 * has loaded, and it shows the current value of each export.
 *
 * @module
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { types } from "node:util";

type Import = (specifier: string, ...rest: unknown[]) => Promise<unknown>;

interface Babel {
  readonly template: { statement(code: string): () => object };
}

interface Program {
  unshiftContainer(list: "body", statement: object): void;
}

/** The global that holds {@linkcode inTurn}. Compiled files cannot use `require`, which they may redefine. */
const GLOBAL_NAME = "eddy.importInTurn";

const turn = new AsyncLocalStorage<{ isOver: boolean }>();
let lastTurn: Promise<unknown> = Promise.resolve();

/**
 * Wraps one file's import function. jiti returns a module that is still loading, or has failed to, with its
 * exports missing. So of two jobs that import a file at the same time, one would get `undefined`.
 */
function inTurn(load: Import): Import {
  const imports = new Map<string, Promise<unknown>>();
  return (specifier, ...rest) => {
    // A file that awaits an import while it loads would otherwise wait for its own turn to end.
    if (turn.getStore()?.isOver === false) return load(specifier, ...rest).then(withLiveExports);
    const known = imports.get(specifier);
    if (known !== undefined) return known;
    const own = { isOver: false };
    const loaded = lastTurn.then(() => turn.run(own, () => load(specifier, ...rest))).then(withLiveExports);
    lastTurn = Promise.allSettled([loaded]).then(() => Object.assign(own, { isOver: true }));
    imports.set(specifier, loaded);
    return loaded;
  };
}

/** jiti remembers the first value that is read, so an `export let db` would stay undefined for ever. */
function withLiveExports(loaded: unknown): unknown {
  if (!types.isProxy(loaded)) return loaded;
  return new Proxy(loaded as object, {
    get(module, name) {
      const own = name === "default" ? undefined : Reflect.getOwnPropertyDescriptor(module, name);
      if (own === undefined) return Reflect.get(module, name);
      return own.get ? own.get.call(module) : own.value;
    },
  });
}

/** Returns the Babel plugin. Call it in each process, since files from jiti's cache need its global too. */
export function moduleRules(): (babel: Babel) => object {
  Reflect.set(globalThis, Symbol.for(GLOBAL_NAME), inTurn);
  return ({ template }) => {
    const wrap = template.statement(`jitiImport = globalThis[Symbol.for("${GLOBAL_NAME}")](jitiImport);`);
    // Babel puts the statements with the highest `_blockHoist` first, and jiti's static imports have 3.
    const first = (): object => Object.assign(wrap(), { _blockHoist: 5 });
    return { visitor: { Program: (program: Program) => program.unshiftContainer("body", first()) } };
  };
}
