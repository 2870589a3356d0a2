/**
 * Turns a request of the loop into a call of the broker.
 *
 * @module
 */
import type { BrokerQueue, ClaimRequest, ExchangeReply, ExchangeRequest, Settlement } from "../broker.ts";
import { BrokerError } from "../errors.ts";
import type { Claim, OutgoingSave, Request } from "./held_work.ts";

export type RequestParts = Pick<Request, "verdicts" | "saves" | "renew" | "claim" | "abandon">;

/** Returns the broker's method that takes all parts of a request. */
export function brokerMethodOf(
  { verdicts, saves, renew, claim, abandon }: RequestParts,
  exchanges: boolean,
): Request["verb"] {
  if (abandon !== undefined) return "abandon";
  if (exchanges && (verdicts.length + saves.length > 0 || claim !== undefined)) return "exchange";
  if (claim !== undefined) return "claim";
  return renew.length > 0 ? "renew" : "settle";
}

/**
 * Sends a request to the broker. In the reply, the results of saves come before those of verdicts. Rejects if
 * the request fails, or if the reply leaves something out.
 *
 * @param broker The broker's name.
 * @param more Parts that travel along. They make the request an `exchange`.
 */
export async function sendRequest(
  queue: BrokerQueue,
  broker: string,
  request: Request,
  more?: Partial<ExchangeRequest>,
): Promise<ExchangeReply> {
  const verb = more === undefined ? request.verb : "exchange";
  const settle = settlementsOf(request);
  const renew = request.renew.map(({ id }) => id);
  const reply = await callVerb();
  const isWhole =
    reply?.settled.length === settle.length &&
    reply.renewed.length === renew.length &&
    (request.claim === undefined || reply.claimed !== undefined);
  if (isWhole) return reply;
  throw new BrokerError(broker, verb, `The ${broker} broker answered only a part of ${verb}`);

  async function callVerb(): Promise<ExchangeReply | undefined> {
    const claim = request.claim && claimRequest(request.claim, request.signal);
    if (verb === "exchange")
      return await queue.exchange?.({ settle, renew, claim, remember: request.memo, ...more });
    if (claim !== undefined) return { settled: [], renewed: [], claimed: await queue.claim(claim) };
    if (verb === "renew") return { settled: [], renewed: await queue.renew(renew) };
    if (request.abandon === undefined) return { settled: await queue.settle(settle), renewed: [] };
    await queue.abandon?.([request.abandon]);
    return { settled: [], renewed: [] };
  }
}

/** Returns the saves of a request, and then its verdicts. */
export function settlementsOf({
  saves,
  verdicts,
}: Pick<Request, "saves" | "verdicts">): readonly Settlement[] {
  return saves.length === 0 ? verdicts : [...saves.map(settlementOf), ...verdicts];
}

function settlementOf({ job, save }: OutgoingSave): Settlement {
  return { delivery: job.delivery, verdict: save.verdict };
}

function claimRequest(claim: Claim, signal: AbortSignal | undefined): ClaimRequest {
  const { leaseId, max, maxBytes, waitMs, jobsPerSecond } = claim;
  return signal === undefined
    ? { leaseId, max, maxBytes, waitMs, jobsPerSecond }
    : { leaseId, max, maxBytes, waitMs, jobsPerSecond, signal };
}
