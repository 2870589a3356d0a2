/**
 * The brokers of a chaos run and their possible faults. Each place of the run has its own network connection,
 * so that it is known which process a fault affected.
 *
 * @module
 */
import { join } from "node:path";
import { bunPlatform, chooseBroker, openBroker } from "../../../runtimes/bun/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { WebSocketProxy } from "../../support/ws_proxy.ts";
import type { Dice } from "../simulation/dice.ts";
import { brokerEye, type Eye } from "./eye.ts";
import { HttpLinks, logged } from "./http_links.ts";
import type { Program } from "./member.ts";
import type { Note } from "./notes.ts";
import { startObject } from "./object_engine.ts";
import { KILLED, STOPPED, type Trouble, type Troubles } from "./troubles.ts";
import { disturbWebSocket } from "./ws_deeds.ts";

export const ADAPTERS = ["sqlite", "redis", "nats", "object", "postgres"] as const;
export type AdapterName = (typeof ADAPTERS)[number];

/** The broker's settings for a process. */
export interface Link {
  /** The broker on a command line, or the URL of an HTTP API. */
  readonly broker: string;
  readonly env: Readonly<Record<string, string>>;
}

export interface ChaosEngine {
  /**
   * The age up to which the server may forget confirmed acks after a SIGKILL, in milliseconds. 0 if it
   * forgets none.
   */
  readonly keepsAcks: boolean;
  readonly forgetsMs: number;
  /** True if a crash can leave both a job and its copy. */
  readonly movesByCopy: boolean;
  /** True if a frozen process can block others. */
  readonly sharesLock: boolean;
  /** The program of its producers. */
  readonly producer: Program;
  /** True if the broker itself runs the handlers. Then there are no workers, and it writes their notes. */
  readonly notes?: readonly Note[];
  /** Returns the connection of one place to the broker, with its own faults. */
  link(place: string): Promise<Link>;
  eye(): Promise<Eye>;
  /** Ends the server like a crash, or gracefully with `gently`, and starts it again after `downMs`. */
  restart?(downMs: number, gently: boolean): Promise<void>;
  /** Freezes the server for this time. */
  freeze?(forMs: number): Promise<void>;
  /** Causes a network fault for one place, for a moment or about `ms` milliseconds. */
  disturb?(dice: Dice, ms: number): Promise<void>;
  /** Ends all network faults. */
  calm(): void;
  /** Returns the network faults and the places that they affected. */
  faults(): readonly Trouble[];
  stop(): Promise<void>;
}

export interface EngineOptions {
  /** The broker's data is below this folder, or disappears with its server. */
  readonly directory: string;
  readonly seed: number;
  readonly troubles: Troubles;
}

/** Starts a broker. */
export async function startEngine(adapter: AdapterName, options: EngineOptions): Promise<ChaosEngine> {
  if (adapter === "redis") return await redisEngine(options);
  if (adapter === "nats") return await natsEngine(options);
  if (adapter === "postgres") return await postgresEngine(options);
  if (adapter === "object") return await startObject(options);
  const broker = `sqlite:${join(options.directory, "jobs.sqlite")}`;
  return {
    keepsAcks: true,
    forgetsMs: 0,
    movesByCopy: false,
    sharesLock: true,
    producer: "producer_main.ts",
    link: async () => ({ broker, env: {} }),
    eye: () => eyeOf({ broker, env: {} }),
    calm: () => {},
    faults: () => [],
    stop: async () => {},
  };
}

async function eyeOf({ broker, env }: Link): Promise<Eye> {
  return await brokerEye(await openBroker(chooseBroker(broker, env), bunPlatform(), () => {}));
}

interface Server {
  restart(): Promise<void>;
  kill(): Promise<void>;
  /** Ends it gracefully, if it does anything else then. */
  shutDown?(): Promise<void>;
  freeze(): unknown;
  thaw(): unknown;
}

/** Restarts and freezes a server, and records when. */
function deedsTo(server: Server, troubles: Troubles): Required<Pick<ChaosEngine, "restart" | "freeze">> {
  return {
    async restart(downMs, gently) {
      const isGentle = gently && server.shutDown !== undefined;
      const up = troubles.begin(isGentle ? STOPPED : KILLED, "server");
      await (isGentle ? server.shutDown?.() : server.kill());
      await Bun.sleep(downMs);
      await server.restart();
      up();
    },
    async freeze(forMs) {
      const thawed = troubles.begin("frozen", "server");
      await server.freeze();
      await Bun.sleep(forMs);
      await server.thaw();
      thawed();
    },
  };
}

async function redisEngine({ seed, troubles }: EngineOptions): Promise<ChaosEngine> {
  const { server, gateway, stop } = await startRedisOverHttp({ persist: true });
  const links = new HttpLinks(seed);
  const env = { EDDY_BROKER_TOKEN: gateway.token };
  return {
    keepsAcks: true,
    forgetsMs: 0,
    movesByCopy: false,
    sharesLock: false,
    producer: "producer_main.ts",
    link: async (place) => ({ broker: await links.add(place, gateway.url), env }),
    eye: () => eyeOf({ broker: gateway.url, env }),
    ...deedsTo(server, troubles),
    calm: () => links.calm(),
    faults: () => links.faults(),
    async stop() {
      await links.stop();
      await stop();
    },
  };
}

/** Postgres writes acks to the disk at most 0.6 seconds later, or later on a busy machine. */
const POSTGRES_FORGETS_MS = 5_000;

async function postgresEngine({ troubles }: EngineOptions): Promise<ChaosEngine> {
  const server = await startPostgres();
  const link: Link = { broker: server.url, env: {} };
  return {
    keepsAcks: false,
    forgetsMs: POSTGRES_FORGETS_MS,
    movesByCopy: false,
    sharesLock: false,
    producer: "producer_main.ts",
    link: async () => link,
    eye: () => eyeOf(link),
    ...deedsTo(server, troubles),
    calm: () => {},
    faults: () => [],
    stop: () => server.stop(),
  };
}

/** A nats-server stores acks some hundred milliseconds later, or seconds later on a busy machine. */
const NATS_FORGETS_MS = 5_000;

async function natsEngine({ troubles }: EngineOptions): Promise<ChaosEngine> {
  const server = await startNats();
  const proxies = new Map<string, WebSocketProxy>();
  return {
    keepsAcks: false,
    forgetsMs: NATS_FORGETS_MS,
    movesByCopy: true,
    sharesLock: false,
    producer: "producer_main.ts",
    async link(place) {
      const proxy = await WebSocketProxy.start(server.webSocketPort);
      proxies.set(place, proxy);
      return { broker: proxy.url, env: {} };
    },
    eye: () => eyeOf({ broker: server.url, env: {} }),
    ...deedsTo(server, troubles),
    disturb: (dice, ms) => disturbWebSocket(dice.pick([...proxies.values()]), dice, ms),
    calm() {
      for (const proxy of proxies.values()) proxy.calm();
    },
    faults: () => logged(proxies),
    async stop() {
      await Promise.all([...proxies.values()].map((one) => one.stop()));
      await server.stop();
    },
  };
}
