/**
 * Tells invocations apart. Workers have no call for that, but Cloudflare documents that each invocation has
 * its own folder `/tmp`, in memory. So the id is kept in a file there.
 *
 * The trick proves itself: this module writes a marker into that file when it loads. If the folder were
 * shared, invocations would read the marker, and get no id.
 *
 * @module
 */

interface Files {
  existsSync(path: string): boolean;
  readFileSync(path: string, encoding: "utf8"): string;
  writeFileSync(path: string, text: string): void;
}

interface Globals {
  readonly process?: { getBuiltinModule?(name: "node:fs"): Files | undefined };
}

const FILE = "/tmp/eddy-invocation";
const MARKER = "shared";

const files = markedFiles();

/** Returns undefined without `nodejs_compat`, or with a compatibility date before 2025-09-15. */
function markedFiles(): Files | undefined {
  try {
    const fs = (globalThis as Globals).process?.getBuiltinModule?.("node:fs");
    fs?.writeFileSync(FILE, MARKER);
    return fs;
  } catch {
    return undefined;
  }
}

/** Returns a text that only the current invocation gets. Undefined if that cannot be known. */
export function invocationId(): string | undefined {
  if (files === undefined) return undefined;
  if (!files.existsSync(FILE)) files.writeFileSync(FILE, crypto.randomUUID());
  const id = files.readFileSync(FILE, "utf8");
  return id === MARKER ? undefined : id;
}
