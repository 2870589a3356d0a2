/**
 * Whether the token may change anything, and the kind of the broker. Pages leave out what would be refused.
 *
 * @module
 */
import { createContext } from "preact";
import { useContext } from "preact/hooks";

/** `GET /v1/access`. */
export interface Access {
  readonly access: "full" | "read";
  /** Set if the broker is basic. */
  readonly lacks?: readonly string[];
}

/** Undefined until the API has said it. */
export const AccessContext = createContext<Access | undefined>(undefined);

/** False if it is certain that the broker is basic, and so has no limits and finds no single job. */
export function useIsFullBroker(): boolean {
  return useContext(AccessContext)?.lacks === undefined;
}

/** True if actions are shown. */
export function useCanChange(): boolean {
  return useContext(AccessContext)?.access === "full";
}

/** True if it is certain that the token may only look. */
export function useIsReader(): boolean {
  return useContext(AccessContext)?.access === "read";
}
