/**
 * A JSON response that keeps its connection busy until the value is known.
 *
 * @module
 */

export const JSON_HEADERS = { "Content-Type": "application/json", "Cache-Control": "no-store" } as const;

/**
 * Sends a space every `everyMs`, and then the value. The first space fixes the status at 200, so a later
 * failure breaks the response off.
 */
export async function slowJson(value: Promise<unknown>, everyMs: number): Promise<Response> {
  if (await resolvesWithin(value, everyMs)) return Response.json(await value, { headers: JSON_HEADERS });
  const encoder = new TextEncoder();
  const body = new ReadableStream<Uint8Array>({
    start: (controller) => controller.enqueue(encoder.encode(" ")),
    async pull(controller) {
      const isKnown = await resolvesWithin(value, everyMs);
      controller.enqueue(encoder.encode(isKnown ? JSON.stringify(await value) : " "));
      if (isKnown) controller.close();
    },
  });
  return new Response(body, { headers: JSON_HEADERS });
}

function resolvesWithin(value: Promise<unknown>, ms: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(false), ms);
    void value.then(() => resolve(true), reject).finally(() => clearTimeout(timer));
  });
}
