/**
 * Runs a shell command on a terminal, and passes on its input, output and exit code: `bun terminal.ts LINE`.
 *
 * @module
 */
import { writeSync } from "node:fs";

const closed = Promise.withResolvers<void>();
const shell = Bun.spawn(["sh", "-c", process.argv[2] ?? ""], {
  terminal: { cols: 80, rows: 24, data: (_, bytes) => writeSync(1, bytes), exit: () => closed.resolve() },
});
process.stdin.on("data", (bytes) => shell.terminal?.write(bytes));
await closed.promise;
process.exit(await shell.exited);
