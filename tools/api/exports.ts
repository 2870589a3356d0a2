/**
 * Lists the package's exports with their members, parameters and results, as TypeScript sees them.
 *
 * @module
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  API,
  type Checker,
  type Symbol as Declared,
  type NodeHandle,
  type Project,
  SignatureKind,
  SymbolFlags,
  type Type,
} from "typescript/unstable/sync";
import { type Entry, GENERIC } from "./surface.ts";

/** Returns the exports of the checkout in `root`. Needs Node. */
export function exportsOf(root: string): Entry[] {
  const modules = modulesOf(root);
  const folder = mkdtempSync(join(tmpdir(), "eddy-api-"));
  const config = join(folder, "tsconfig.json");
  const settings = {
    extends: join(root, "tsconfig.json"),
    compilerOptions: { typeRoots: [join(root, "node_modules/@types")] },
    files: [...modules.values()],
    include: [join(root, "runtimes/**/*.d.ts")],
  };
  writeFileSync(config, JSON.stringify(settings));
  const api = new API({ cwd: root });
  try {
    const { checker, program } = api.updateSnapshot({ openProjects: [config] }).getProject(config) as Project;
    const exported = [...modules].flatMap(([section, file]) =>
      checker
        .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!)
        .map((symbol) => ({
          section,
          name: symbol.name,
          symbol: symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol,
        })),
    );
    const types = exported.filter(({ symbol }) => symbol.flags & SymbolFlags.Type);
    const walker = new TypeWalker(checker, new Map(types.map(({ symbol, name }) => [symbol, name])));
    return exported.flatMap(({ section, name, symbol }) =>
      [...walker.export(name, symbol)].map(([path, value]) => ({ section, path, value })),
    );
  } finally {
    api.close();
    rmSync(folder, { recursive: true });
  }
}

/** Returns the source file of each module that users can import. */
function modulesOf(root: string): Map<string, string> {
  const { exports } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const modules = new Map<string, string>();
  for (const [name, target] of Object.entries<string | { default: string }>(exports)) {
    const source = (typeof target === "string" ? target : target.default).replace(/dist\/(.*)\.js$/, "$1.ts");
    if (source.endsWith(".ts")) modules.set(`eddy${name.slice(1)}`, join(root, source));
  }
  return modules;
}

type Found = Generator<readonly [path: string, value: string]>;

/** Spells out types. Stops at exported types and at those of libraries, and gives their names. */
class TypeWalker {
  readonly #checker: Checker;
  readonly #exported: ReadonlyMap<Declared | undefined, string>;

  constructor(checker: Checker, exported: ReadonlyMap<Declared, string>) {
    this.#checker = checker;
    this.#exported = exported;
  }

  *export(name: string, symbol: Declared): Found {
    if (symbol.flags & SymbolFlags.Type)
      yield* this.#walk(name, this.#checker.getDeclaredTypeOfSymbol(symbol), []);
    if (!(symbol.flags & SymbolFlags.Value)) return;
    const type = this.#checker.getBaseTypeOfLiteralType(this.#checker.getTypeOfSymbol(symbol)!)!;
    yield* this.#walk(name, type, []);
  }

  *#walk(path: string, type: Type, parents: readonly Type[]): Found {
    const checker = this.#checker;
    yield [path, ""];
    const symbol = type.getSymbol();
    const name = this.#exported.get(type.getAliasSymbol()) ?? this.#exported.get(symbol);
    if (name !== undefined && parents.length > 0) return yield [path, name];
    if (type.isTypeParameter()) return yield [path, GENERIC];
    if (parents.includes(type)) return;
    const trail = [...parents, type];
    if (type.isUnionType() || type.isIntersectionType()) {
      for (const member of type.getTypes()) yield* this.#walk(this.#variant(path, member), member, trail);
    } else if (type.isBooleanLiteralType()) {
      yield [path, "boolean"];
    } else if (type.isIntrinsicType() || type.isLiteralType()) {
      const text = checker.typeToString(type);
      if (!["void", "never", "any"].includes(text)) yield [path, text];
    } else if (symbol !== undefined && isForeign(symbol) && !(symbol.flags & SymbolFlags.TypeLiteral)) {
      const isList = /^(Readonly)?(Array|Set)$|Iterable|Generator/.test(symbol.name);
      const [item] = type.isTypeReference() ? checker.getTypeArguments(type) : [];
      if (!isList) yield [path, symbol.name];
      if (item && (isList || symbol.name === "Promise"))
        yield* this.#walk(isList ? `${path}[]` : `${path}.then`, item, trail);
    } else {
      yield* this.#members(path, type, trail);
    }
  }

  *#members(path: string, type: Type, trail: readonly Type[]): Found {
    const checker = this.#checker;
    for (const member of checker.getPropertiesOfType(type)) {
      if (isForeign(member) || /^(__|#|prototype$)/.test(member.name)) continue;
      if (member.declarations.length > 0 && member.declarations.every(isInternal)) continue;
      yield* this.#walk(`${path}.${member.name}`, checker.getTypeOfSymbol(member)!, trail);
    }
    for (const { valueType } of checker.getIndexInfosOfType(type))
      yield* this.#walk(`${path}[]`, valueType, trail);
    for (const kind of [SignatureKind.Call, SignatureKind.Construct]) {
      const callee = kind === SignatureKind.Call ? path : `${path}.new`;
      for (const signature of checker.getSignaturesOfType(type, kind)) {
        if (isInternal(signature.declaration)) continue;
        for (const [index, parameter] of signature.getParameters().entries()) {
          yield* this.#walk(`${callee}(${index + 1})`, checker.getTypeOfSymbol(parameter)!, trail);
        }
        yield* this.#walk(`${callee}()`, checker.getReturnTypeOfSignature(signature)!, trail);
      }
    }
  }

  /** Returns the path for one member of a union, with its `type` or `kind` if it has one: `Verdict{ack}`. */
  #variant(path: string, member: Type): string {
    if (!member.isObjectType()) return path;
    const tag =
      this.#checker.getPropertyOfType(member, "type") ?? this.#checker.getPropertyOfType(member, "kind");
    const type = tag && this.#checker.getTypeOfSymbol(tag);
    return type?.isStringLiteralType() ? `${path}{${type.value}}` : path;
  }
}

/** True if a library or the language declares the symbol. */
function isForeign({ declarations }: Declared): boolean {
  return declarations.length > 0 && declarations.every(({ path }) => /node_modules|^bundled:/.test(path));
}

/** True if the build leaves this declaration out of the types, because its comment has `@internal`. */
function isInternal(declaration: NodeHandle | undefined): boolean {
  const node = declaration?.resolve();
  return (
    node
      ?.getFullText()
      .slice(0, node.getStart() - node.pos)
      .includes("@internal") ?? false
  );
}
