/** Removes `Deno.internal`, before any other module can read it. */
import { ok } from "node:assert";

const Deno = Reflect.get(globalThis, "Deno");
const { nodeGlobals } = Deno[Deno.internal];
ok(Reflect.deleteProperty(Deno, "internal"));
// The `require` of Deno 2.5 itself reads `Deno[Deno.internal].nodeGlobals`.
if (Deno.version.deno.startsWith("2.5.")) Deno[Deno.internal] = { nodeGlobals };
