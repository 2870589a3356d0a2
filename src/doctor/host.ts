/**
 * The doctor's checks of the host that an app runs on. They send no request.
 *
 * @module
 */
import { type Finding, failed, ok } from "../diagnostics.ts";
import type { Platform } from "../platform.ts";

const MARKER = Symbol("request");

export async function checkHost(platform: Platform): Promise<readonly Finding[]> {
  const { asyncContext, emptyContext } = platform;
  if (asyncContext === undefined || emptyContext === undefined) return (await platform.inspect?.()) ?? [];
  return await asyncContext.run(MARKER, async () => {
    // Inspect first: it imports a module inside the request, which leaks the context on some runtimes.
    const findings = (await platform.inspect?.()) ?? [];
    const inJob = await (await emptyContext())(() => asyncContext.getStore());
    return [
      ...findings,
      inJob === MARKER
        ? failed(
            "contexts",
            "Jobs see the AsyncLocalStorage of a request, so they can run as another tenant",
            "Read a job's tenant from job.headers, and set it again in each handler",
          )
        : ok("contexts", "Jobs see nothing of the request that started their drain"),
    ];
  });
}
