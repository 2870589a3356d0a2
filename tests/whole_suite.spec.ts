/**
 * Stops a bare `bun test`, which would run all files in one process and without their packages. Bun starts
 * with this file, because it is the only one at the top of `tests`. The runner takes no `.spec` file.
 */
console.error("Run `npm test` (or `bun run test`), after `npm ci`. For one file, run `bun test FILE`.");
process.exit(1);
