/** Programs that wrap `job.step`, or stand in for it. */
import type { Job } from "../../../../src/mod.ts";

export function step<T>(job: Job, work: () => Promise<T>): Promise<T> {
  return job.step("a", work);
}

export async function logged<T>(job: Job, name: string, work: () => T | Promise<T>): Promise<T> {
  const result = await job.step(name, work);
  job.note(name);
  return result;
}

export function each<Item, T>(job: Job, items: Item[], work: (item: Item) => Promise<T>): Promise<T[]> {
  return Promise.all(items.map((item, index) => job.step(`item ${index}`, () => work(item))));
}

interface Order {
  readonly id: string;
  readonly coupon?: string;
  readonly lines: readonly { readonly count: number }[];
}

export async function load(job: Job, find: () => Promise<Order>): Promise<Order> {
  return await job.step<Order>("load", find);
}

export const fake: Pick<Job, "step"> = { step: async (_, work) => work() };
