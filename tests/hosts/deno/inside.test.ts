/**
 * Runs the tests that belong inside Deno: the brokers' conformance suite with the same cases as on Bun, and
 * the Platform's.
 */
import { registerInside } from "../inside/register.ts";

registerInside("deno");
