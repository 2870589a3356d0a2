/**
 * Parses the command line of the benches.
 *
 * @module
 */
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { didYouMean } from "../../src/util/validate.ts";
import type { EdgeChoice, Size } from "./bench.ts";

export type CommandLine =
  | { readonly kind: "help" }
  | { readonly kind: "wrong"; readonly message: string }
  | {
      readonly kind: "run";
      readonly names: readonly string[];
      readonly json: boolean;
      readonly size: Size;
      readonly choice?: EdgeChoice;
    };

export function help(benches: readonly { readonly name: string; readonly title: string }[]): string {
  const width = Math.max(...benches.map(({ name }) => name.length));
  return `Compares Eddy with other queues in one run.

Usage: npm run bench [-- NAME… [options]]

${benches.map(({ name, title }) => `  ${name.padEnd(width)}  ${title}`).join("\n")}

Without a NAME, all benches run in turn.

  --json   print JSON lines with bench, case, value, unit, against and ratio
  --quick  run a fraction of the jobs, for rough figures
  --tiny   run a few jobs, only to check that the benches work
  --help   print this help

For one bench:

  --case PATTERN  in edge or live, run only the cases whose names match, such as "NATS.*1 job"
  --against DIR   in edge, also measure the source of another checkout

The first run installs the other queues into bench/node_modules. Figures depend on the machine.
`;
}

/** Parses the arguments. Never throws. */
export function readCommandLine(args: readonly string[], known: readonly string[]): CommandLine {
  let parsed: { values: Record<string, boolean | string | undefined>; positionals: string[] };
  let choice: EdgeChoice;
  try {
    parsed = parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        json: { type: "boolean" },
        quick: { type: "boolean" },
        tiny: { type: "boolean" },
        case: { type: "string" },
        against: { type: "string" },
        help: { type: "boolean", short: "h" },
      },
    });
    const { case: pattern, against } = parsed.values;
    choice = {
      ...(typeof pattern === "string" && { cases: new RegExp(pattern, "i") }),
      ...(typeof against === "string" && { checkout: resolve(against) }),
    };
  } catch (error) {
    return { kind: "wrong", message: `${(error as Error).message}. See --help` };
  }
  const { values, positionals } = parsed;
  if (values.help === true) return { kind: "help" };
  for (const name of positionals) {
    if (!known.includes(name)) {
      return {
        kind: "wrong",
        message: `Unknown bench "${name}". ${didYouMean(name, known)}`,
      };
    }
  }
  const hasChoice = Object.keys(choice).length > 0;
  if (hasChoice && !(choice.checkout ? ["edge"] : ["edge", "live"]).includes(positionals.join()))
    return {
      kind: "wrong",
      message: "Only the bench edge takes --case and --against, and live takes --case",
    };
  const size = values.tiny === true ? "tiny" : values.quick === true ? "quick" : "full";
  return {
    kind: "run",
    names: positionals.length === 0 ? known : [...new Set(positionals)],
    json: values.json === true,
    size,
    ...(hasChoice && { choice }),
  };
}
