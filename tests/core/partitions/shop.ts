/** The queues of a shop with many customers. They note what has run. */
import { queue } from "../../../src/mod.ts";

export function shop() {
  const changes = new Map<string, number[]>();
  const kept = { keepDone: { for: 600_000 }, concurrency: 20 };
  const edits = queue<{ customer: string; n: number }>("edits").handle(
    ({ body: { customer, n } }) => void changes.set(customer, [...(changes.get(customer) ?? []), n]),
    { concurrency: 20, limits: { perKey: { ordered: true } } },
  );
  const invoices = queue<string>("invoices").handle(({ body }) => `invoice of ${body}`, kept);
  const orders = queue<string>("orders").workflow(async (run) => {
    const invoice = await run.invoke("invoice", invoices, run.body);
    return [invoice, await run.waitFor("paid")];
  }, kept);
  return { changes, edits, invoices, orders, queues: [edits, invoices, orders] };
}
