/** Replaces the runtime's files by ones that all invocations share. */
export const files = new Map<string, string>();
Object.assign(process.getBuiltinModule("node:fs"), {
  existsSync: (path: string) => files.has(path),
  readFileSync: (path: string) => files.get(path),
  writeFileSync: (path: string, text: string) => files.set(path, text),
});
