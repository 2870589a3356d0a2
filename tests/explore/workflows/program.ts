/**
 * Workflows as data, their generator, and a model that says how each one ends.
 *
 * A node's path names one execution of it. Values are made of paths, so a value in the wrong place shows.
 * Timing decides who wins a race, but never a program's result.
 *
 * @module
 */
import { seededRandom } from "../../../runtimes/simulated.ts";

/** `flaky` fails twice, and `slow` times out once. `down` fails until the test ends the outage. */
export type Behavior = "works" | "flaky" | "slow" | "fails" | "permanent" | "hangs" | "down";

export interface StepNode {
  readonly kind: "step";
  readonly id: number;
  readonly behavior: Behavior;
  readonly ms: number;
  readonly hasUndo?: boolean;
  readonly takesSignal?: boolean;
  /** The characters that its value has besides its path. */
  readonly size?: number;
  /** True if it stands behind `run.changed`. */
  readonly isChange?: boolean;
}

export type CallNode =
  | StepNode
  | { readonly kind: "sleep"; readonly id: number; readonly ms: number }
  /** The signal is sent after `ms`, or the wait times out then. */
  | { readonly kind: "wait"; readonly id: number; readonly ms: number; readonly isSent: boolean }
  | { readonly kind: "child"; readonly id: number; readonly body: Node[] }
  | { readonly kind: "plainChild"; readonly id: number; readonly fails: boolean };

export type Combinator = "all" | "allSettled" | "race" | "any";

export type Node =
  | CallNode
  | ({ readonly id: number } & (
      | { readonly kind: "enqueue" | "log" | "throw" }
      | { readonly kind: "loop"; readonly times: number; readonly body: Node[] }
      | { readonly kind: "try"; readonly body: Node[]; readonly handler: Node[] }
      | { readonly kind: Combinator; readonly branches: Node[][] }
      | { readonly kind: "runRace"; readonly calls: CallNode[] }
    ));

export interface Program {
  readonly body: Node[];
  /** How often the body runs. `run.continue` leads from each round to the next. */
  readonly rounds: number;
  /** True if all steps share two names. Otherwise a call's name is its path. */
  readonly repeatsNames: boolean;
}

export interface Features {
  /** A kind is as likely as it is frequent here. */
  readonly kinds: readonly Node["kind"][];
  readonly behaviors: readonly Behavior[];
  readonly mostRounds: number;
}

const times = <const T>(count: number, value: T): T[] => Array.from({ length: count }, () => value);

export const EVERYTHING: Features = {
  kinds: [
    ...times(12, "step"),
    ...(["sleep", "wait", "log", "try", "all", "runRace", "enqueue", "child"] as const).flatMap((kind) =>
      times(2, kind),
    ),
    ...(["plainChild", "throw", "loop", "allSettled", "race", "any"] as const),
  ],
  behaviors: [...times(18, "works"), ...times(3, "flaky"), "slow", "fails", "permanent", "hangs"],
  mostRounds: 2,
};

export class Dice {
  readonly #random: () => number;

  constructor(seed: number) {
    this.#random = seededRandom(Math.imul(seed, 0x9e3779b1));
  }

  below(count: number): number {
    return Math.floor(this.#random() * count);
  }

  chance(share: number): boolean {
    return this.#random() < share;
  }

  pick<const T>(values: readonly T[]): T {
    return values[this.below(values.length)] as T;
  }
}

export function generate(seed: number, { kinds, behaviors, mostRounds }: Features = EVERYTHING): Program {
  const dice = new Dice(seed);
  let count = 0;
  const some = <T>(least: number, most: number, make: () => T): T[] =>
    Array.from({ length: least + dice.below(most - least + 1) }, make);
  const block = (depth: number): Node[] => some(1, 2, () => node(dice.pick(kinds), depth + 1));
  const node = (kind: Node["kind"], depth: number): Node => {
    const id = count++;
    const ms = dice.pick([0, 0, 10, 10, 30, 80]);
    const isLeaf = depth > 2 || count > 12;
    if (kind === "sleep") return { kind, id, ms: ms * 5 };
    if (kind === "wait") return { kind, id, ms: ms * 5, isSent: dice.chance(0.6) };
    if (kind === "plainChild") return { kind, id, fails: dice.chance(0.2) };
    if (kind === "enqueue" || kind === "log" || kind === "throw") return { kind, id };
    if (kind === "step" || isLeaf) {
      const size = dice.chance(0.01) ? 210_000 : dice.pick([0, 0, 0, 0, 900]);
      const [hasUndo, takesSignal] = [dice.chance(0.5), dice.chance(0.5)];
      return { kind: "step", id, behavior: dice.pick(behaviors), ms, hasUndo, takesSignal, size };
    }
    if (kind === "child") return { kind, id, body: block(depth) };
    if (kind === "loop") return { kind, id, times: 2 + dice.below(2), body: block(depth) };
    if (kind === "try") return { kind, id, body: block(depth), handler: block(depth) };
    if (kind !== "runRace") return { kind, id, branches: some(2, 3, () => block(depth)) };
    const call = () => node(dice.pick(["step", "step", "sleep", "wait", "child", "plainChild"]), depth + 1);
    return { kind, id, calls: some(2, 3, call) as CallNode[] };
  };
  const body = some(2, 4, () => node(dice.pick(kinds), 0));
  return { body, rounds: dice.chance(0.1) ? mostRounds : 1, repeatsNames: dice.chance(0.5) };
}

export const CHANGES = ["rename", "insert", "delete", "swap", "changed"] as const;
export type Change = (typeof CHANGES)[number];

/** Returns the program with one change in the code of its own run. */
export function change(program: Program, how: Change, dice: Dice): Program {
  const body = structuredClone(program.body);
  const blocksOf = (block: Node[]): Node[][] => [
    block,
    ...block.flatMap((node) => {
      if (node.kind === "loop") return blocksOf(node.body);
      if (node.kind === "try") return [node.body, node.handler].flatMap(blocksOf);
      return "branches" in node ? node.branches.flatMap(blocksOf) : [];
    }),
  ];
  const block = dice.pick(blocksOf(body));
  const at = dice.below(block.length);
  const added: StepNode = { kind: "step", id: 99, behavior: "works", ms: 10, hasUndo: true };
  if (how === "rename") block[at] = { ...(block[at] as Node), id: 99 };
  else if (how === "delete") block.splice(at, 1);
  else if (how === "swap") block.splice(at, 2, ...block.slice(at, at + 2).reverse());
  else block.splice(dice.below(block.length + 1), 0, { ...added, isChange: how === "changed" });
  return { ...program, body };
}

export const FAILS = Symbol("fails");

export interface Expected {
  /** The result, or `FAILS`. */
  readonly result: unknown;
  /** The paths of the steps, jobs and logs that happen whatever the timing is. */
  readonly certain: ReadonlySet<string>;
  /** The paths of the nodes that leave branches behind. Timing decides how far those get. */
  readonly racing: readonly string[];
}

/** Computes how a program ends, without an engine. A step that is `down` counts as working. */
export function model({ body, rounds }: Program): Expected {
  const racing: string[] = [];
  const block = (nodes: readonly Node[], parent: string, certain: Set<string>): unknown => {
    const values: unknown[] = [];
    for (const node of nodes) {
      const value = evaluate(node, `${parent}/${node.id}`, certain);
      if (value === FAILS) return FAILS;
      values.push(value);
    }
    return values;
  };
  const evaluate = (node: Node, path: string, certain: Set<string>): unknown => {
    switch (node.kind) {
      case "step":
        if (["fails", "permanent", "hangs"].includes(node.behavior)) return FAILS;
        certain.add(path);
        return `<${path}>`;
      case "enqueue":
      case "log":
        certain.add(path);
        return null;
      case "sleep":
        return null;
      case "throw":
        return FAILS;
      case "wait":
        return node.isSent ? path : null;
      case "plainChild":
        certain.add(path);
        return node.fails ? FAILS : path;
      case "child":
        return block(node.body, `${path}!`, certain);
      case "loop": {
        const values: unknown[] = [];
        while (values.length < node.times && !values.includes(FAILS))
          values.push(block(node.body, `${path}.${values.length}`, certain));
        return values.includes(FAILS) ? FAILS : values;
      }
      case "try": {
        const value = block(node.body, path, certain);
        return value === FAILS ? block(node.handler, path, certain) : value;
      }
      case "race":
      case "runRace":
        racing.push(path);
        return "raced";
      default: {
        const inner = new Set<string>();
        const values = node.branches.map((branch) => block(branch, path, inner));
        if (node.kind === "any" || (node.kind === "all" && values.includes(FAILS))) racing.push(path);
        if (node.kind === "any") return values.every((value) => value === FAILS) ? FAILS : "raced";
        if (node.kind === "all" && values.includes(FAILS)) return FAILS;
        for (const one of inner) certain.add(one);
        return values.map((value) => (value === FAILS ? "rejected" : value));
      }
    }
  };
  const certain = new Set<string>();
  let result: unknown;
  for (let round = 0; round < rounds && result !== FAILS; round += 1)
    result = block(body, `${round}`, certain);
  return { result, certain, racing };
}
