import { routedPath } from "./path.ts";

/**
 * True if a request to the API may have changed jobs, so that a drain should look at them. A request that
 * failed may have enqueued its first lines, or the jobs of a batch whose ids were free.
 */
export async function mayHaveChanged(request: Request, response: Response): Promise<boolean> {
  const { ok, status } = response;
  if (request.method !== "POST") return false;
  if (status < 500) return ok || status === 413 || (status === 409 && routedPath(request).endsWith("/batch"));
  // A missing setting or a failed `authorize` also refuses visitors without a token, who must start no drain.
  const reply = (await response
    .clone()
    .json()
    .catch(() => null)) as { readonly code?: string } | null;
  return reply?.code !== undefined && reply.code !== "not-configured";
}
