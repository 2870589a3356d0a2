/**
 * Helpers for the callers and the operator. Runs on every runtime.
 *
 * @module
 */

export interface Caller {
  readonly jobs;
  /** Lets the reply to the next request get lost. */
  loseReply?(loses: boolean): void;
}

const TOKEN = "a-token-for-this-test";

let ticks = 0;

/** Times are ticks of one counter, so they give the order of events, whatever the clocks say. */
export const tick = () => ++ticks;

export const sleep = (ms: number) => (ms > 0 ? new Promise((resolve) => setTimeout(resolve, ms)) : undefined);

export const numberIn = (body): number => (typeof body === "string" ? JSON.parse(body) : body)?.n;

/** Calls an app's HTTP API within this process. With `posted`, the request is a POST. */
export async function request(app, path: string, posted?: object) {
  const response = await app.dashboard({ token: TOKEN })(
    new Request(`http://localhost${path}`, {
      headers: { authorization: `Bearer ${TOKEN}`, "content-type": "application/json" },
      ...(posted && { method: "POST", body: JSON.stringify(posted) }),
    }),
  );
  return { status: response.status, body: await response.json() };
}
