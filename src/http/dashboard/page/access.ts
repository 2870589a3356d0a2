/**
 * Whether the token may change anything. Pages leave out what it may not do.
 *
 * @module
 */
import { createContext } from "preact";
import { useContext } from "preact/hooks";

/** Undefined until the API has said it. */
export const AccessContext = createContext<"full" | "read" | undefined>(undefined);

/** True if actions are shown. */
export function useCanChange(): boolean {
  return useContext(AccessContext) === "full";
}

/** True if it is certain that the token may only look. */
export function useIsReader(): boolean {
  return useContext(AccessContext) === "read";
}
