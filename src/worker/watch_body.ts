/**
 * Notices when an abort reaches a handler through the body of a response.
 *
 * @module
 */

const READERS = ["arrayBuffer", "blob", "bytes", "formData", "json", "text"] as const;

interface BodyListener {
  /** Called in the reader's async context when reading the whole body has failed. */
  readonly failed: () => void;
  /** Called when code takes the stream or a clone, whose errors cannot be seen. */
  readonly taken: () => void;
}

/** Changes the response itself, because a copy would lose its `url` and `redirected`. */
export function watchBody(response: Response, { failed, taken }: BodyListener): Response {
  const inherited = (name: string): unknown => Reflect.get(Object.getPrototypeOf(response), name, response);
  const call = (name: string): unknown => (inherited(name) as () => unknown).call(response);
  const define = (name: string, property: PropertyDescriptor): void => {
    if (!Object.hasOwn(response, name)) Reflect.defineProperty(response, name, property);
  };
  for (const name of READERS) {
    const value = async (): Promise<unknown> => {
      try {
        return await call(name);
      } catch (error) {
        failed();
        throw error;
      }
    };
    define(name, { value, configurable: true, writable: true });
  }
  for (const name of ["body", "clone"]) {
    const get = (): unknown => {
      taken();
      return inherited(name);
    };
    define(name, { get, configurable: true });
  }
  return response;
}
