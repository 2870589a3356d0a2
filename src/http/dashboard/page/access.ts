/**
 * Whether the token may change anything, and what the broker lacks. Pages leave out what would be refused.
 *
 * @module
 */
import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { Capability } from "../../../broker.ts";

/** `GET /v1/access`. */
export interface Access {
  readonly access: "full" | "read";
  /** A broker that lacks `sizes` cannot pause a queue or find a single job either. */
  readonly lacks?: readonly Capability[];
}

/** Undefined until the API has said it. */
export const AccessContext = createContext<Access | undefined>(undefined);

export function useLacks(): readonly Capability[] {
  return useContext(AccessContext)?.lacks ?? [];
}

/** True if actions are shown. */
export function useCanChange(): boolean {
  return useContext(AccessContext)?.access === "full";
}

/** True if it is certain that the token may only look. */
export function useIsReader(): boolean {
  return useContext(AccessContext)?.access === "read";
}
