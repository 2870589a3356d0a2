/** `eddy check` sets this on `globalThis`, because the app may have its own copy of Eddy. */
export const CHECKING = Symbol.for("eddy.checking");
