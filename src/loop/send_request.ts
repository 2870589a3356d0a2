/**
 * Turns a request of the loop into a call of the broker.
 *
 * @module
 */
import type { BrokerQueue, ClaimRequest, ExchangeReply, HistoryWrite, Settlement } from "../broker.ts";
import { BrokerError } from "../errors.ts";
import type { Claim, OutgoingSave, Request } from "./records.ts";

type RequestVerb = "exchange" | "claim" | "settle" | "renew" | "abandon";

/** Returns the broker's method that takes all parts of a request. */
export function verbOf({ verdicts, saves, renew, claim, abandon }: Request, exchanges: boolean): RequestVerb {
  if (abandon !== undefined) return "abandon";
  if (exchanges && (verdicts.length + saves.length > 0 || claim !== undefined)) return "exchange";
  if (claim !== undefined) return "claim";
  return renew.length > 0 ? "renew" : "settle";
}

/**
 * Sends a request to the broker. In the reply, the results of saves come before those of verdicts. Rejects if
 * the request fails, or if the reply leaves something out.
 *
 * @param signal Ends the broker's wait for a first job.
 * @param memo A text to keep with the queue.
 */
export async function sendRequest(
  queue: BrokerQueue,
  broker: string,
  verb: RequestVerb,
  request: Request,
  signal: AbortSignal | undefined,
  memo: string | undefined,
  history: HistoryWrite | undefined,
): Promise<ExchangeReply> {
  const { saves, verdicts } = request;
  const settle = saves.length === 0 ? verdicts : [...saves.map(settlementOf), ...verdicts];
  const renew = request.renew.map(({ id }) => id);
  const reply = await callVerb();
  const isWhole =
    reply.settled.length === settle.length &&
    reply.renewed.length === renew.length &&
    (request.claim === undefined || reply.claimed !== undefined);
  if (isWhole) return reply;
  throw new BrokerError(broker, verb, `The ${broker} broker answered only a part of ${verb}`);

  async function callVerb(): Promise<ExchangeReply> {
    const claim = request.claim && claimRequest(request.claim, signal);
    switch (verb) {
      case "exchange":
        return await (queue.exchange as NonNullable<BrokerQueue["exchange"]>)({
          settle,
          renew,
          claim,
          remember: memo,
          history,
        });
      case "claim":
        return { settled: [], renewed: [], claimed: await queue.claim(claim as ClaimRequest) };
      case "settle":
        return { settled: await queue.settle(settle), renewed: [] };
      case "renew":
        return { settled: [], renewed: await queue.renew(renew) };
      case "abandon":
        await queue.abandon?.([request.abandon as string]);
        return { settled: [], renewed: [] };
    }
  }
}

function settlementOf({ job, save }: OutgoingSave): Settlement {
  return { delivery: job.delivery, verdict: save.verdict };
}

function claimRequest(claim: Claim, signal: AbortSignal | undefined): ClaimRequest {
  const { leaseId, max, maxBytes, waitMs } = claim;
  return signal === undefined
    ? { leaseId, max, maxBytes, waitMs }
    : { leaseId, max, maxBytes, waitMs, signal };
}
