/** The shop's jobs. This file is the same on every runtime. */
import { eq } from "drizzle-orm";
import { createJobs, type FailedJob, PermanentError, queue, type SignalName, schedules } from "eddy/app";
import { tryGetContext } from "hono/context-storage";
import { z } from "zod";
import { purchases, sentMails } from "./db.ts";
import { connect, type Services } from "./services.ts";

declare module "eddy/app" {
  interface Register {
    context: Services;
  }
}

export const mails = queue("mails", { body: z.object({ subject: z.string() }) }).handle(
  async ({ id, body, context: { db, tenant } }) => {
    await db.insert(sentMails).values({ id, tenant, subject: body.subject }).onConflictDoNothing();
  },
  { keepDead: { for: "30 days" } },
);

export const alerts = queue<FailedJob>("alerts").handle(async (job) => {
  // The failed job's body has the customer's data, so it stays out of the log.
  const { body: _, ...failure } = job.body;
  const { queue: name, reason, notUndone } = failure;
  // A mail about a failed mail could fail in turn.
  if (name !== "orders" || notUndone) job.log.error("A job needs an operator", failure);
  if (name === "orders") await job.enqueue(mails, { subject: `Order ${reason}` });
});

export const Order = z.object({ item: z.string(), cents: z.int().positive() });
export const paid: SignalName<{ cents: number }> = "paid";

export const orders = queue("orders", { body: Order }).workflow(async (run) => {
  const { item, cents } = run.body;
  const mark = ({ db }: Services, status: "shipped" | "cancelled") =>
    db.update(purchases).set({ status }).where(eq(purchases.id, run.id));

  await run.step(
    "open",
    ({ context: { db, tenant } }) =>
      db.insert(purchases).values({ id: run.id, tenant, cents, status: "open" }).onConflictDoNothing(),
    { undo: (_, { context }) => mark(context, "cancelled") },
  );
  await run.step(
    "charge",
    ({ idempotencyKey, context: { stripe, tenant } }) =>
      stripe.paymentIntents.create(
        { amount: cents, currency: "eur", metadata: { order: run.id, tenant } },
        { idempotencyKey },
      ),
    {
      async undo({ id }, { idempotencyKey, context: { stripe } }) {
        // Once the payment is cancelled, it cannot arrive late.
        const { status } = await stripe.paymentIntents.retrieve(id);
        if (status === "succeeded") await stripe.refunds.create({ payment_intent: id }, { idempotencyKey });
        else if (status !== "canceled") await stripe.paymentIntents.cancel(id);
      },
    },
  );
  const payment = await run.waitFor(paid, { timeout: "1 day" });
  if (payment?.cents !== cents) throw new Error("The order was not paid");
  await run.step("ship", ({ context }) => {
    if (item === "piano") throw new PermanentError("It is too heavy");
    return mark(context, "shipped");
  });
  await run.enqueue(mails, { subject: `Your ${item} is on its way` }, { key: run.key });
});

export const jobs = createJobs({
  queues: [orders, mails, alerts],
  // Each customer's schedule is set at run time.
  schedules: schedules(),
  headers: () => ({ tenant: tryGetContext<{ Variables: { tenant: string } }>()?.var.tenant }),
  context: ({ env, headers }) => connect(env, headers.tenant),
  onFailure: alerts,
});
