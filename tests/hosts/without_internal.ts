/** Runs a program as Supabase does: `Deno` has no `internal`, and Eddy is imported before the first request. */
import "./hide_internal.ts";
import "../../runtimes/app/mod.ts";
import process from "node:process";

const [program] = process.argv.splice(2, 1);
await import(program as string);
