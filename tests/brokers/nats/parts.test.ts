// needs: nothing
/** Tests the parts of the NATS adapter that need no server. */
import "../../support/nats_library.ts";
import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { ServerClock } from "../../../adapters/nats/connection/server_clock.ts";
import { DelayedJobs } from "../../../adapters/nats/delayed/known_jobs.ts";
import { laterTail, parseLater } from "../../../adapters/nats/delayed/subjects.ts";
import { Consumer } from "../../../adapters/nats/delivery/consumers.ts";
import { type HeldDelivery, type NatsLease, NatsLeases } from "../../../adapters/nats/delivery/leases.ts";
import {
  asciiJson,
  decodeHeaders,
  HEADER,
  type HeaderList,
  headerBytes,
  ownHeaders,
  readEnvelope,
  toNats,
} from "../../../adapters/nats/messages/envelope.ts";
import {
  type PulledJob,
  parseAckSubject,
  receivedDeliveries,
  storedMs,
} from "../../../adapters/nats/messages/pulled_job.ts";
import { queueNamesOf } from "../../../adapters/nats/streams/names.ts";

/** Returns headers as they arrive. */
const sent = (list: HeaderList) => decodeHeaders(new TextEncoder().encode(String(toNats(list))));
const read = (text: string) => readEnvelope(decodeHeaders(new TextEncoder().encode(text)));

describe("headers", () => {
  const name = fc.stringMatching(/^[a-z0-9][a-z0-9_-]{0,20}$/);
  const value = fc.stringMatching(/^[\t\x20-\x7e]{0,40}$/);

  test("of a job are read as they were written", async () => {
    await fc.assert(
      fc.property(fc.dictionary(name, value), (headers) => {
        expect({ ...readEnvelope(sent(ownHeaders({ headers }))).headers }).toEqual({ ...headers });
      }),
    );
  });

  test("have the size that is calculated", async () => {
    await fc.assert(
      fc.property(fc.dictionary(name, value), (headers) => {
        const list = ownHeaders({ headers });
        expect(String(toNats(list)).length).toBe(list.length === 0 ? 0 : headerBytes(list));
      }),
    );
  });

  test("of Eddy are distinguished from a job's with similar names", () => {
    const headers = { "eddy-id": "mine", "nats-msg-id": "too", constructor: "c" };
    const envelope = readEnvelope(sent(ownHeaders({ headers })));
    expect({ ...envelope.headers }).toEqual(headers);
    expect(envelope.id).toBeUndefined();
  });

  test("of the server never become a job's, because the server would obey them when the job is moved", () => {
    const exact = {
      "nats-rollup": "all",
      "Nats-Rollup": "all",
      "a\r\nNats-Rollup": "all",
      b: "x\ny",
      c: " kept ",
    };
    const envelope = read(`NATS/1.0\r\nEddy-Headers: ${JSON.stringify(exact)}\r\n\r\n`);
    expect({ ...envelope.headers }).toEqual({ "nats-rollup": "all", c: " kept " });
  });

  test("have an error as one line of ASCII", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "binary", maxLength: 60 }), (text) => {
        const error = text.toWellFormed();
        const header = asciiJson(error);
        expect(header).toMatch(/^[\x20-\x7e]*$/);
        expect(readEnvelope(sent([[HEADER.error, header]])).error).toBe(error);
      }),
    );
  });

  test("that are unknown or broken do no harm", async () => {
    await fc.assert(
      fc.property(fc.string({ maxLength: 200 }), (rubbish) => {
        read(rubbish);
        read(`NATS/1.0\r\n${rubbish}\r\n\r\n`);
      }),
    );
    const broken = `NATS/1.0\r\nEddy-Attempts: -1\r\nEddy-Headers: {"a\r\nEddy-Error: [1]\r\nEddy-Id: a b\r\nNats-Msg-Id: id:ok\r\n\r\n`;
    expect(read(broken)).toMatchObject({
      id: "ok",
      attemptsBefore: 0,
      error: undefined,
      headers: {},
    });
  });
});

describe("the reply subject", () => {
  test("is read in its older and newer form", () => {
    for (const reply of [
      "$JS.ACK.S.c.3.17.21.1796006971833221849.4",
      "$JS.ACK._.hash.S.c.3.17.21.1796006971833221849.4",
      "$JS.ACK.domain.hash.S.c.3.17.21.1796006971833221849.4.token",
    ]) {
      const info = parseAckSubject(reply);
      expect(info).toMatchObject({ delivered: 3, streamSequence: 17 });
      expect(info?.stream).toBe("S");
      expect(info?.storedNs).toBe("1796006971833221849");
      expect(info && storedMs(info)).toBe(1_796_006_971_833);
    }
    expect(parseAckSubject("$JS.ACK.S.c.3.17.21.96006971833221849.4")?.storedNs).toBe("0096006971833221849");
  });

  test("is not confused with other subjects", () => {
    for (const reply of ["", "_INBOX.x", "$JS.ACK.S", "$JS.ACK.S.c.0.1.1.1.0", "$JS.ACK.S.c.x.1.1.1.0"]) {
      expect(parseAckSubject(reply)).toBeUndefined();
    }
  });
});

describe("names", () => {
  test("of similar queues never collide", () => {
    const queues = ["q", "q_q", "DEAD_q", "JOBS_q", "q-b", "Q"];
    const all = queues.flatMap((queue) => {
      const names = queueNamesOf("EDDY", queue);
      return [names.jobs, names.dead];
    });
    expect(new Set(all).size).toBe(all.length);
  });

  test("of delayed jobs contain the due time and the level", () => {
    for (const level of [0, 1, 2] as const) {
      const subject = `eddy.jobs.q${laterTail({ dueAt: 1_796_006_971_833, level }, "a1")}`;
      expect(parseLater(subject)).toEqual({ dueAt: 1_796_006_971_833, level });
    }
    for (const other of ["eddy.jobs.q", "eddy.jobs.q.high", "eddy.jobs.q.later.x.high.a"]) {
      expect(parseLater(other)).toBeUndefined();
    }
  });
});

test("due jobs come earliest first, each once", async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat({ max: 50 })), fc.nat({ max: 50 }), (times, at) => {
      const index = new DelayedJobs();
      const base = 1_796_006_971_000;
      times.forEach((time, i) => {
        index.add(`q${laterTail({ dueAt: base + time, level: 1 }, `u${i}`)}`);
      });
      const taken: number[] = [];
      for (;;) {
        const due = index.due(base + at, 3);
        if (due.length === 0) break;
        for (const subject of due) {
          taken.push((parseLater(subject)?.dueAt ?? 0) - base);
          index.remove(subject);
        }
      }
      expect(taken).toEqual(times.filter((time) => time <= at).sort((a, b) => a - b));
      expect(index.size).toBe(times.length - taken.length);
      const later = times.filter((time) => time > at);
      expect(index.nextDueAt).toBe(later.length === 0 ? Number.POSITIVE_INFINITY : base + Math.min(...later));
    }),
  );
});

test("the server's clock is estimated so that jobs run late rather than early", async () => {
  await fc.assert(
    fc.property(
      fc.double({ min: 0, max: 1e6, noNaN: true }),
      fc.double({ min: 0, max: 500, noNaN: true }),
      fc.double({ min: 0, max: 500, noNaN: true }),
      fc.integer({ min: -1e9, max: 1e12 }),
      fc.nat({ max: 60_000 }),
      (sentAt, there, back, difference, later) => {
        const clock = new ServerClock();
        const stored = sentAt + there;
        clock.read(sentAt, stored + back, Math.floor(stored + difference));
        const now = stored + back + later;
        expect(clock.earliest(now)).toBeLessThanOrEqual(now + difference);
        expect(clock.latest(now)).toBeGreaterThanOrEqual(now + difference);
        expect(clock.latest(now) - clock.earliest(now)).toBeLessThanOrEqual(there + back + 4);
      },
    ),
  );
});

test("a message was received once, plus once for each whole lease in its age", () => {
  const counted = (delivered: number, ageMs: number) => receivedDeliveries(delivered, ageMs, 100);
  expect([counted(1, 0), counted(1, 1_000), counted(3, 99), counted(3, -5)]).toEqual([1, 1, 1, 1]);
  expect([counted(2, 100), counted(3, 199), counted(3, 200), counted(3, 5_000)]).toEqual([2, 2, 3, 3]);
});

describe("messages put under a lease", () => {
  const consumer = () => new Consumer(1, "main", "EDDY_JOBS_q", "eddy_normal", "eddy.jobs.q");
  const message = (of: Consumer, sequence: number, more = ""): PulledJob => {
    const reply = `$JS.ACK.EDDY_JOBS_q.eddy_normal.1.${sequence}.${sequence}.1700000000000000000.0${more}`;
    const info = parseAckSubject(reply);
    if (info === undefined) throw new Error("no reply subject");
    return { consumer: of, reply, info, envelope: readEnvelope(undefined), body: "", sentAt: 0, received: 1 };
  };
  const held = (lease: NatsLease) =>
    lease.held.map(({ message, reply }) => [message.info.streamSequence, reply]);

  test("are not added twice if the server delivers them again; their acks use the newer delivery", () => {
    const leases = new NatsLeases();
    const main = consumer();
    const first = leases.hold("first", 1_000, [message(main, 1), message(main, 2)], 0);
    const again = message(main, 2, "0");
    const second = leases.hold("second", 1_000, [again, message(main, 3)], 10);
    expect(held(second)).toEqual([[3, message(main, 3).reply]]);
    expect(held(first)[1]).toEqual([2, again.reply]);
    expect([leases.held(main, 2)?.lease.id, leases.held(consumer(), 2)]).toEqual(["first", undefined]);
  });

  test("are added again after their verdict took effect or their lease expired", () => {
    const leases = new NatsLeases();
    const main = consumer();
    const first = leases.hold("first", 1_000, [message(main, 1), message(main, 2), message(main, 3)], 0);
    leases.settled(first.slots[0] as HeldDelivery, 5);
    const second = leases.hold("second", 3_000, [message(main, 1)], 10);
    expect(held(second).map(([sequence]) => sequence)).toEqual([1]);
    const third = leases.hold("third", 3_000, [message(main, 1), message(main, 3)], 1_000);
    expect(held(third).map(([sequence]) => sequence)).toEqual([3]);
    expect(leases.find({ leaseId: "first", token: "1" }, 1_000)).toBe("lost");
    expect(leases.find({ leaseId: "first", token: "0" }, 1_000)).toBe("done");
  });
});
