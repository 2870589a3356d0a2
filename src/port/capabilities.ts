import type { Capability } from "../broker.ts";

/** True if a broker has a capability, or a wider one that includes it. */
export function supports(capabilities: ReadonlySet<Capability>, needed: Capability): boolean {
  return capabilities.has(needed) || (needed === "rate" && capabilities.has("limits"));
}
