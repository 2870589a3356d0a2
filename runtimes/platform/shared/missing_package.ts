/**
 * Packages that only some users need, so Eddy does not install them.
 *
 * @module
 */
import { InvalidOptionError } from "../../../src/errors.ts";

/** Throws as the import should have. webpack in Next.js replaces a missing package by an empty module. */
export function assertImported(name: string, exported: unknown): void {
  if (typeof exported !== "function") throw new Error(`No such module ${name}`);
}

/**
 * Rethrows the error of an import. If the package is missing, the message says how to install it.
 *
 * @throws {InvalidOptionError} if the package is missing. Otherwise `error` itself.
 */
export function refuseMissingPackage(name: string, error: unknown, runtime: string): never {
  const { code, message } = error as { readonly code?: unknown; readonly message?: unknown };
  // Vite and workerd give the error no code.
  const isMissing =
    /MODULE_NOT_FOUND$/.test(String(code)) || /^(Could not resolve|No such module) /.test(String(message));
  if (!isMissing || !String(message).includes(name)) throw error;
  const npm = `\`npm install ${name}\``;
  // `deno add` removes a packed file that npm has installed.
  const commands: Record<string, string> = {
    bun: `\`bun add ${name}\``,
    deno: `\`deno add npm:${name}\`, or ${npm} if npm has installed Eddy`,
  };
  throw new InvalidOptionError(`The package ${name} is missing. Run ${commands[runtime] ?? npm}`, {
    cause: error,
  });
}
