/**
 * Tells which message on NATS has brought a job, so that a second copy differs from a second delivery.
 *
 * @module
 */
import { parseAckSubject } from "../../../adapters/nats/messages/pulled_job.ts";

const DELIVERY = / (\$JS\.ACK\.\S+) \d+ \d+\r\nNATS\/1\.0\r\n(.*?\r\n)\r\n/gs;
/** A job's first message has its id as the message id. */
const IDS = [/^Eddy-Id: (\S+)/m, /^Nats-Msg-Id: id:(\S+)/m];
/** Enough for the start of a delivery that goes on in the next frame. */
const TAIL_LENGTH = 2_000;

/** Returns a function that opens WebSockets, and passes the id and the sequence of each delivery to `seen`. */
export function watchingMessages(seen: (id: string, sequence: number) => void): (url: string) => WebSocket {
  return (url) => {
    const socket = new WebSocket(url);
    let unread = "";
    socket.addEventListener("message", ({ data }) => {
      const text = unread + new TextDecoder().decode(data);
      let end = 0;
      for (const { 0: whole, 1: reply, 2: headers, index } of text.matchAll(DELIVERY)) {
        const id = IDS.map((pattern) => pattern.exec(headers)?.[1]).find(Boolean);
        if (id !== undefined) seen(id, parseAckSubject(reply).streamSequence);
        end = index + whole.length;
      }
      unread = text.slice(end).slice(-TAIL_LENGTH);
    });
    return socket;
  };
}
