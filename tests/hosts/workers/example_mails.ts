/**
 * Sends jobs to an example Worker, and waits for them.
 *
 * @module
 */
import { expect } from "bun:test";
import { resolve } from "node:path";
import type { Workerd } from "../../support/workerd.ts";

export const ROOT = resolve(import.meta.dir, "../../..");
export const TOKEN = "test-token";
export const HEADERS = { authorization: `Bearer ${TOKEN}` };
export const MAIL = JSON.stringify({ to: "ada@example.com", subject: "Hello" });

interface Sizes {
  readonly ready: number;
  readonly delayed: number;
  readonly held: number;
  readonly dead: number;
}

export async function enqueueMails(workerd: Workerd, count: number): Promise<void> {
  const response = await workerd.fetch("/v1/queues/emails/jobs", {
    method: "POST",
    headers: { ...HEADERS, "content-type": "application/x-ndjson" },
    body: Array.from({ length: count }, () => MAIL).join("\n"),
  });
  expect(response.status).toBe(200);
}

export async function sizes(workerd: Workerd): Promise<Sizes> {
  const { queues } = await workerd.json<{ queues: { sizes: Sizes }[] }>("/v1/queues", { headers: HEADERS });
  return queues[0]!.sizes;
}

export async function untilEmpty(workerd: Workerd): Promise<void> {
  const deadline = performance.now() + 90_000;
  for (;;) {
    const { ready, delayed, held, dead } = await sizes(workerd);
    expect(dead).toBe(0);
    if (ready + delayed + held === 0) return;
    if (performance.now() > deadline) throw new Error("The queue was not emptied");
    await Bun.sleep(20);
  }
}
