/**
 * Reads the values of `.env` files as Bun does, or refuses them. Otherwise a command could use another
 * broker than the app. No message shows a value, or a name within one, which may be part of a password.
 *
 * @module
 */
import { InputError } from "../output/io.ts";

export interface EnvFile {
  readonly path: string;
  /** The variables, with their references as they are written. */
  readonly written: ReadonlyMap<string, string>;
  /** The variables whose value ends at a `#` that may have been meant as a part of it. */
  readonly cutAtHash: ReadonlySet<string>;
}

export interface EnvVariable {
  readonly name: string;
  readonly value: string;
  /** Set if Bun's value cannot be the one that was meant. */
  readonly refusal: string | undefined;
  readonly warning: string | undefined;
}

/** Matches a variable's name, its value if that is in quotes, and the rest of the line. */
const ENTRY =
  /^([^\S\n]*(?:export\s+)?([\w.-]+)(?:\s*=|:(?=\s)))(?:\s*(["'`])((?:\\[\s\S]|(?!\3)[^\\])*)\3)?([^\n]*)/gm;

/** @throws {InputError} if dotenv and Bun would read a value differently. */
export async function parseEnvFile(path: string, text: string): Promise<EnvFile> {
  // PowerShell's `>>` appends UTF-16 without a byte order mark, which passes for UTF-8 with NULs.
  if (text.includes("\0")) throw new InputError(`${path} is not UTF-8 text. Convert it to UTF-8`);
  const cutAtHash = new Set<string>();
  const entries = text.replace(/\r\n?/g, "\n").matchAll(ENTRY);
  for (const [, start = "", name = "", quote, quoted = "", rest = ""] of entries) {
    const [unquoted = ""] = rest.split("#");
    const refuse = (why: string): never => {
      throw new InputError(`${name} in ${path} ${why}`);
    };
    if (/[^\S \t]/.test(start + unquoted.replace(/\S.*\S/, "")))
      refuse("has an invisible character, such as a non-breaking space. Type its line again");
    if (quote === undefined ? /^\s*["'`]/.test(rest) : unquoted.trim() !== "")
      refuse("has quotes that do not enclose its value. Close them, or use a kind that the value lacks");
    if (quoted.endsWith("\\") || (quote === '"' && /\\\\[nr]/.test(quoted)))
      refuse("has a double backslash that loaders read differently. Write the value without quotes");
    if (start.endsWith(":") && quote === undefined && rest === "")
      refuse("has a colon, but no value. Write =");
    if (quote === undefined && /^[^#]*(?<!\s)#/.test(rest)) cutAtHash.add(name);
  }
  const { default: dotenv } = await import("dotenv");
  return { path, written: new Map(Object.entries(dotenv.parse(text))), cutAtHash };
}

/**
 * Yields the variables that are not set yet, with their references replaced. Like Bun, it begins with the
 * last file, and reads each from its top.
 *
 * @param present returns the value of a variable that is set without the files.
 */
export function* variablesOf(
  files: readonly EnvFile[],
  present: (name: string) => string | undefined,
): Generator<EnvVariable> {
  const done = new Map<string, string>();
  for (const { path, written, cutAtHash } of files.toReversed()) {
    for (const [name, text] of written) {
      if (done.has(name) || present(name) !== undefined) continue;
      let refusal: string | undefined;
      let warning = cutAtHash.has(name)
        ? `${name} in ${path} ends at its #. To keep the rest, use quotes`
        : undefined;
      const refuse = (why: string): void => {
        refusal ??= `${name} in ${path} ${why}. For a dollar sign, write \\$`;
      };
      const valueFor = (other: string, hasDefault: boolean): string | undefined => {
        const known = present(other) ?? done.get(other);
        if (known !== undefined) return known;
        const below = written.get(other);
        if (other === name) refuse("refers to itself. Write out its value");
        else if (below?.includes("$")) refuse("refers to a later variable that has a $. Swap their lines");
        else if (below === undefined && files.some((file) => file.written.has(other)))
          refuse("refers to a variable of an earlier file, which Bun does not see. Set both in one file");
        else if (below === undefined && !hasDefault)
          warning = `${name} in a .env file refers to a variable that is not set. For a dollar sign, write \\$`;
        return below;
      };
      const value = expanded(text, valueFor, refuse);
      done.set(name, value);
      yield { name, value, refusal, warning };
    }
  }
}

/** Replaces `\$`, `$NAME`, `${NAME}` and `${NAME:-default}`. A default may have references too. */
function expanded(
  text: string,
  valueFor: (name: string, hasDefault: boolean) => string | undefined,
  refuse: (why: string) => void,
): string {
  const reference = /\\\$|\$(\w+)|\$\{(\w*)(\}|:-)?/g;
  let value = "";
  let from = 0;
  for (let match = reference.exec(text); match !== null; match = reference.exec(text)) {
    const [, bare, name = bare, ending] = match;
    value += text.slice(from, match.index);
    from = reference.lastIndex;
    if (name === undefined || bare !== undefined || ending === "}") {
      value += name === undefined ? "$" : (valueFor(name, false) ?? "");
      continue;
    }
    const end = endOfDefault(text, from);
    if (ending === undefined || end === undefined) {
      refuse(`has a reference in an unknown form. Write \${NAME} or \${NAME:-default}`);
      return text;
    }
    value += valueFor(name, true) ?? expanded(text.slice(from, end), valueFor, refuse);
    from = reference.lastIndex = end + 1;
  }
  return value + text.slice(from);
}

/** Returns the index of the brace that closes a default. */
function endOfDefault(text: string, from: number): number | undefined {
  let depth = 1;
  for (const { 0: token, index } of text.slice(from).matchAll(/\\.|\$\{|\}/gs)) {
    if (token === "${") depth += 1;
    if (token === "}") depth -= 1;
    if (depth === 0) return from + index;
  }
  return undefined;
}
