/** A Worker of one release, whose queues are in the objects of another one. */

/** The objects run `held` and `packs`, and the Worker's own drains run `orders`. */
export function workerOf(eddy, ofObjects) {
  const inObjects = [
    ofObjects
      .queue("held")
      .handle(({ signal }) => new Promise((end) => signal.addEventListener("abort", end))),
    ofObjects.queue("packs").handle(() => "packed"),
  ];
  const steps = [];
  const held = eddy.queue("held");
  const orders = eddy
    .queue("orders")
    .workflow(async (run) => [
      await run.step("charge", () => steps.push("charge") && "charged"),
      await run.receive("payment"),
      await run.invoke("pack", eddy.queue("packs"), null),
    ]);

  async function fetch(_, env) {
    const jobs = eddy.createJobs({
      queues: [orders],
      plan: "paid",
      broker: () => new eddy.DurableObjectBroker({ namespace: env.EDDY_QUEUE }),
    });
    async function drainUntil(holds) {
      for (await jobs.drain(); !holds(await jobs.find(orders, "a")); await jobs.drain())
        await scheduler.wait(50);
    }

    await jobs.enqueue(held, 1, { id: "a", unique: "latest" });
    while ((await jobs.find(held, "a")).state !== "held") await scheduler.wait(50);
    await jobs.enqueue(held, 2, { id: "a", unique: "latest", delay: "1h" });
    const cancelled = await jobs.cancel(held, "a");
    const left = (await jobs.find(held, "a")) ?? null;

    await jobs.enqueue(orders, null, { id: "a" });
    await drainUntil(({ run }) => run?.status === "waiting");
    await jobs.send(orders, "a", "payment", "paid");
    await drainUntil(({ state }) => state === "done");
    const first = { result: await jobs.result(orders, "a"), steps: [...steps] };

    await jobs.send(orders, "a", "payment", "again", { start: { body: null, again: true } });
    await drainUntil(({ state }) => state === "done");
    return Response.json({ cancelled, left, ...first, again: await jobs.result(orders, "a") });
  }

  return { EddyQueue: ofObjects.createJobs({ queues: inObjects }).QueueObject, handler: { fetch } };
}
