/**
 * A parsed Lua script, which knows its variables and where their values come from.
 *
 * @module
 */
import { type CallExpression, type Identifier, type Node, parse } from "luaparse";

/** An expression, and which of its values is meant. Only a call has more than one. */
export interface Origin {
  readonly node: Node;
  readonly index: number;
}

export interface Variable {
  readonly declaration: Identifier;
  /** The function or the chunk that declares it. */
  readonly owner: Node;
  /** The other functions that use it. */
  readonly closures: Set<Node>;
  /** All that is ever assigned or passed to it. */
  readonly values: Origin[];
  isReassigned: boolean;
}

type Scope = Map<string, Variable>;

export class LuaScript {
  /** All nodes, each before its children. */
  readonly nodes: Node[] = [];
  readonly variables: Variable[] = [];
  /** The names that are not local. */
  readonly globals = new Set<Identifier>();
  readonly #code: string;
  readonly #parents = new Map<Node, Node>();
  readonly #uses = new Map<Node, Variable>();
  /** The functions that are defined as `function a.NAME`, by that name. */
  readonly #methods = new Map<string, Node>();
  readonly #returns = new Map<Node, Node[][]>();

  /** @throws {SyntaxError} if the code is not Lua 5.1. */
  constructor(code: string) {
    this.#code = code;
    const chunk = parse(code, { luaVersion: "5.1", locations: true, ranges: true });
    this.#visit(chunk, [], chunk);
    for (const node of this.nodes) if (node.type === "CallExpression") this.#pass(node);
  }

  lineOf(node: Node): string {
    return this.#code.split("\n")[(node.loc?.start.line ?? 1) - 1] ?? "";
  }

  parentOf(node: Node): Node | undefined {
    return this.#parents.get(node);
  }

  /** Returns the nearest node around this one that has one of these types. */
  around(node: Node, ...types: Node["type"][]): Node | undefined {
    const parent = this.parentOf(node);
    return parent === undefined || types.includes(parent.type) ? parent : this.around(parent, ...types);
  }

  /** True if a `(` precedes the node, and a `)` follows it, other than those of a call. */
  isInParentheses(node: Node): boolean {
    const [start, end] = rangeOf(node);
    const parent = this.parentOf(node);
    const isInCall = parent?.type === "CallExpression" && parent.base !== node;
    const [from, to] = isInCall ? [rangeOf(parent.base)[1] + 1, rangeOf(parent)[1] - 1] : [0, undefined];
    return this.#code.slice(from, start).trimEnd().endsWith("(") && /^\s*\)/.test(this.#code.slice(end, to));
  }

  /** Returns a name such as `pairs` or `string.sub`, if the node is a global or a field of one. */
  globalName(node: Node): string | undefined {
    if (node.type === "Identifier") return this.globals.has(node) ? node.name : undefined;
    if (node.type !== "MemberExpression" || node.base.type !== "Identifier") return undefined;
    return this.globals.has(node.base) ? `${node.base.name}.${node.identifier.name}` : undefined;
  }

  /** Returns the name of the library function that a node calls, also through a variable. */
  libraryCall(node: Node): string | undefined {
    if (node.type !== "CallExpression") return undefined;
    return this.originsOf(node.base).flatMap((origin) => this.globalName(origin.node) ?? [])[0];
  }

  /** Returns the script's own functions that a call may run. */
  calleesOf({ base }: CallExpression): Node[] {
    const method = base.type === "MemberExpression" ? this.#methods.get(base.identifier.name) : undefined;
    if (method) return [method];
    const values = this.#uses.get(base)?.values ?? [];
    return values.flatMap(({ node }) => {
      if (node.type === "FunctionDeclaration") return node;
      const named = this.#uses.get(node)?.values ?? [];
      return named.flatMap((value) => (value.node.type === "FunctionDeclaration" ? value.node : []));
    });
  }

  /** Returns the expressions that may supply a value. It follows variables and calls, but not tables. */
  originsOf(node: Node, index = 0, seen = new Set<Origin | Node[]>()): Origin[] {
    if (node.type === "LogicalExpression") {
      const sides = node.operator === "or" ? [node.left, node.right] : [node.right];
      return sides.flatMap((side) => this.originsOf(side, 0, seen));
    }
    const callees = node.type === "CallExpression" ? this.calleesOf(node) : [];
    const values = this.#uses.get(node)?.values;
    if (values === undefined && callees.length === 0) return [{ node, index }];
    return (values ?? callees.flatMap((callee) => this.#returns.get(callee) ?? [])).flatMap((source) => {
      if (seen.has(source)) return [];
      seen.add(source);
      const value = Array.isArray(source) ? nth(source, index) : source;
      return value ? this.originsOf(value.node, value.index, seen) : [];
    });
  }

  #pass(call: CallExpression): void {
    for (const callee of this.calleesOf(call)) {
      if (callee.type === "FunctionDeclaration") this.#assign(callee.parameters, call.arguments);
    }
  }

  #assign(targets: readonly Node[], values: readonly Node[]): void {
    for (const [at, target] of targets.entries()) {
      const value = nth(values, at);
      if (value) this.#uses.get(target)?.values.push(value);
    }
  }

  #visit(node: Node, outer: readonly Scope[], owner: Node): void {
    this.nodes.push(node);
    const scopes = "body" in node ? [new Map(), ...outer] : outer;
    const visit = (children: readonly Node[], where = scopes, within = owner) => {
      for (const child of children) {
        this.#parents.set(child, node);
        this.#visit(child, where, within);
      }
    };
    const declare = (names: readonly Node[], where = scopes, within = owner) => {
      for (const name of names) {
        if (name.type !== "Identifier") continue;
        const closures = new Set<Node>();
        const variable = { declaration: name, owner: within, closures, values: [], isReassigned: false };
        where[0]?.set(name.name, variable);
        this.variables.push(variable);
      }
      visit(names, where, within);
    };
    const reassign = (targets: readonly Node[], values: readonly Node[]) => {
      this.#assign(targets, values);
      for (const target of targets) {
        const variable = this.#uses.get(target);
        if (variable) variable.isReassigned = true;
      }
    };
    if (node.type === "Identifier") {
      const variable = scopes.find((scope) => scope.has(node.name))?.get(node.name);
      if (variable === undefined) this.globals.add(node);
      else this.#uses.set(node, variable);
      if (variable && variable.owner !== owner) variable.closures.add(owner);
    } else if (node.type === "LocalStatement") {
      visit(node.init);
      declare(node.variables);
      this.#assign(node.variables, node.init);
    } else if (node.type === "FunctionDeclaration") {
      const names = node.identifier ? [node.identifier] : [];
      if (node.isLocal) declare(names, outer);
      else visit(names);
      if (node.isLocal) this.#assign(names, [node]);
      else reassign(names, [node]);
      if (node.identifier?.type === "MemberExpression")
        this.#methods.set(node.identifier.identifier.name, node);
      declare(node.parameters, scopes, node);
      visit(node.body, scopes, node);
    } else if (node.type === "ForNumericStatement") {
      visit([node.start, node.end, ...(node.step ? [node.step] : [])]);
      declare([node.variable]);
      visit(node.body);
    } else if (node.type === "ForGenericStatement") {
      visit(node.iterators);
      declare(node.variables);
      if (node.iterators[0]?.type === "CallExpression") this.#assign(node.variables, node.iterators);
      visit(node.body);
    } else {
      visit(childrenOf(node));
      if (node.type === "AssignmentStatement") reassign(node.variables, node.init);
      if (node.type === "ReturnStatement") {
        this.#returns.set(owner, [...(this.#returns.get(owner) ?? []), node.arguments]);
      }
    }
  }
}

/** Returns one value of a list of expressions. A call at its end supplies all further ones. */
function nth(list: readonly Node[], at: number): Origin | undefined {
  const node = list[Math.min(at, list.length - 1)];
  const index = Math.max(0, at - list.length + 1);
  return node && (index === 0 || node.type === "CallExpression") ? { node, index } : undefined;
}

/** Returns the children in the order of the code, without the names of fields. */
function childrenOf(node: Node): Node[] {
  if (node.type === "MemberExpression") return [node.base];
  if (node.type === "TableKeyString") return [node.value];
  const children: Node[] = Object.values(node)
    .flat()
    .filter((child) => child?.type !== undefined);
  return children.sort((a, b) => rangeOf(a)[0] - rangeOf(b)[0]);
}

function rangeOf(node: Node): [number, number] {
  return (node as Node & { range: [number, number] }).range;
}

/** Notes that a node breaks a rule. */
export type Report = (node: Node, problem: string) => void;
