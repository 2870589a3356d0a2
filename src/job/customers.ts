/**
 * Marks the jobs of `jobs.for(key)` and `/for/KEY` as one customer's, and hides them from other customers.
 *
 * @module
 */
import { type Broker, type BrokerQueue, type Delivery, isFullBroker } from "../broker.ts";
import { CUSTOMER_HEADER } from "../define/checked.ts";
import { copyOfQueue } from "../define/handler_kinds.ts";
import { isJobId, storedId } from "../names.ts";
import { invalid, isRecord } from "../util/validate.ts";
import { type IsVisible, withVisibleJobs } from "./visible_jobs.ts";

/** The job whose handler enqueues. */
export type Creator = Pick<Delivery, "headers" | "key">;

/** Returns a queue's definition for the calls of one customer. Returns anything that is no queue as it is. */
export function forCustomer<Queue>(queue: Queue, customer: string | undefined): Queue {
  return customer === undefined || !isRecord(queue)
    ? queue
    : (copyOfQueue<object>(queue, { customer }) as Queue);
}

/** Returns the customer that {@linkcode forCustomer} was given. */
export function customerOf(queue: object): string | undefined {
  return (queue as { readonly customer?: string } | undefined)?.customer;
}

/** Gives a job's options the customer's key, unless they name one or the broker has no keys. */
export function withCustomersKey<Job>(job: Job, customer: string | undefined, broker: Broker): Job {
  if (customer === undefined || !isRecord(job) || Reflect.get(job, "key") !== undefined) return job;
  return isFullBroker(broker) ? { ...job, key: customer } : job;
}

/** Returns the header that marks a new job, or no header if the job is no customer's. */
export function customerMark(queue: object, key: string | undefined, creator?: Creator): Delivery["headers"] {
  const customer = customerOf(queue);
  if (customer !== undefined) {
    if (isJobId(storedId(customer))) return { [CUSTOMER_HEADER]: storedId(customer) };
    throw invalid("key", customer, "for a customer", "expected a short text without control characters");
  }
  const mark = creator?.headers[CUSTOMER_HEADER];
  if (mark === undefined) return {};
  // A job with another key gets no mark. It may be meant for another customer, who could not find it then.
  const isForSame = key === undefined || [mark, creator?.key].includes(storedId(key));
  return isForSame ? { [CUSTOMER_HEADER]: mark } : {};
}

/** A customer sees all jobs but those that are marked as another's. */
export function visibleTo(customer: string | undefined): IsVisible {
  if (customer === undefined) return () => true;
  const own = storedId(customer);
  return ({ headers }) => (headers[CUSTOMER_HEADER] ?? own) === own;
}

/** Returns a queue of the broker whose calls by id reach no job of another customer. */
export function seenBy(customer: string | undefined, broker: Broker, queue: BrokerQueue): BrokerQueue {
  return customer === undefined ? queue : withVisibleJobs(broker, queue, visibleTo(customer));
}
