/** Returns the signal of a call of `fetch`. `signal: null` removes that of a `Request`. */
export function requestSignal(input: string | URL | Request, init?: RequestInit): AbortSignal | undefined {
  if (init?.signal === null) return undefined;
  return init?.signal ?? (input instanceof Request ? input.signal : undefined);
}
