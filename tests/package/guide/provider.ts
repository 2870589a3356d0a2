/** A stand-in for a model's provider. Its quotas refill evenly, and a character counts as a token. */
export const QUOTA = { requests: 200, tokens: 200_000 };
const UNITS = ["requests", "tokens"] as const;

export interface ProviderCall {
  readonly texts: readonly string[];
  readonly tokens: number;
  readonly at: number;
  readonly isRefused: boolean;
}

export const vectorOf = (text: string): number[] =>
  Array.from({ length: 1_536 }, (_, n) => Math.fround(Math.sin(Bun.hash.crc32(text) + n)));

function embeddingOf(text: string, index: number): object {
  return { index, embedding: Buffer.from(new Float32Array(vectorOf(text)).buffer).toString("base64") };
}

/** @param minuteMs how long the provider's minute lasts. A call takes a thirtieth of it. */
export function startProvider(minuteMs: number) {
  const calls: ProviderCall[] = [];
  /** The next call with one of these texts gets a 429 with that code. */
  const refusals = new Map<string, string>();
  const left = { ...QUOTA };
  let filledAt = Date.now();

  async function fetch(request: Request): Promise<Response> {
    const { input, messages } = await request.json();
    const texts: string[] = input ?? [messages[0].content];
    if (texts.includes("")) return Response.json({ error: { message: "Empty input" } }, { status: 400 });
    const [at, cost] = [Date.now(), { requests: 1, tokens: texts.join("").length }];
    for (const unit of UNITS)
      left[unit] = Math.min(QUOTA[unit], left[unit] + (QUOTA[unit] * (at - filledAt)) / minuteMs);
    filledAt = at;
    const waitMs = minuteMs * Math.max(0, ...UNITS.map((unit) => (cost[unit] - left[unit]) / QUOTA[unit]));
    const code = waitMs > 0 ? "rate_limit_exceeded" : texts.map((text) => refusals.get(text)).find(Boolean);
    for (const text of texts) refusals.delete(text);
    calls.push({ texts, tokens: cost.tokens, at, isRefused: code !== undefined });

    const headers = new Headers();
    for (const unit of UNITS) {
      if (code === undefined) left[unit] -= cost[unit];
      headers.set(`x-ratelimit-limit-${unit}`, `${QUOTA[unit]}`);
      headers.set(`x-ratelimit-remaining-${unit}`, `${Math.floor(left[unit])}`);
    }
    if (code !== undefined) {
      headers.set("retry-after", `${Math.ceil(waitMs / 1_000)}`);
      return Response.json({ error: { code, message: code } }, { status: 429, headers });
    }
    await Bun.sleep(minuteMs / 30);
    const choices = [{ message: { content: `Re: ${texts[0]}` } }];
    return Response.json(input ? { data: texts.map(embeddingOf) } : { choices }, { headers });
  }

  const server = Bun.serve({ hostname: "127.0.0.1", port: 0, idleTimeout: 0, fetch });
  return { url: server.url.origin, calls, refusals, [Symbol.asyncDispose]: () => server.stop(true) };
}
