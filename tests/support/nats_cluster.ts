/**
 * Three nats-servers that form a cluster on this machine. A test can kill, freeze and restart each node, or
 * cut it off from the other two.
 *
 * @module
 */
import { freePort } from "./kept_server.ts";
import { type NatsServer, type NatsVersion, startNats } from "./nats_server.ts";
import { Operator } from "./nats_tap.ts";
import { TcpLink } from "./tcp_link.ts";

/** The time limit for electing leaders and for catching up, in milliseconds. */
const READY_MS = 60_000;
/** The longest that a new cluster usually takes until its leader knows all nodes, in milliseconds. */
const KNOWN_MS = 15_000;

interface ClusterOptions {
  /** `cutOff` needs this. Default true. */
  readonly canBeCut?: boolean;
  /** The number of nodes. Default 3. */
  readonly size?: number;
  /** Additional lines for each node's configuration. */
  readonly config?: readonly string[];
  readonly domain?: string;
}

/** The connection between two nodes. */
interface Link {
  readonly ends: readonly [number, number];
  readonly tcp: TcpLink;
}

/** Resolves when every node answers JetStream requests, and a stream can have a replica on each. */
export async function untilFormed(nodes: readonly NatsServer[]): Promise<void> {
  for (const node of nodes) {
    await within(READY_MS, `${node.url} answers JetStream requests`, async () => {
      const answer = await askOnce<{ error?: unknown }>(node, "STREAM.NAMES");
      return answer !== undefined && answer.error === undefined;
    });
  }
  const [first] = nodes as [NatsServer];
  const stream = { name: "READY", subjects: ["ready"], num_replicas: nodes.length };
  const isPlaced = async () => {
    const answer = await askOnce<{ error?: unknown }>(first, "STREAM.CREATE.READY", stream);
    return answer !== undefined && answer.error === undefined;
  };
  const place = (ms: number) => within(ms, "the leader knows all nodes", isPlaced);
  // The leader can miss a node that joins during the first election, until that node starts again.
  for (const node of nodes) {
    const isKnown = await place(KNOWN_MS).then(
      () => true,
      () => false,
    );
    if (isKnown) break;
    await node.restart();
  }
  await place(READY_MS);
  await askOnce(first, "STREAM.DELETE.READY");
}

export class NatsCluster {
  readonly nodes: readonly NatsServer[];
  readonly #links: readonly Link[];
  readonly #deadEnd: { stop(): void };

  private constructor(nodes: readonly NatsServer[], links: readonly Link[], deadEnd: { stop(): void }) {
    this.#deadEnd = deadEnd;
    this.nodes = nodes;
    this.#links = links;
  }

  /** Starts the nodes. Resolves when they have elected a leader. */
  static async start(
    version: NatsVersion = "newest",
    { canBeCut = true, size = 3, config = [], domain }: ClusterOptions = {},
  ): Promise<NatsCluster> {
    const ports = await Promise.all(Array.from({ length: size }, () => freePort()));
    const links: Link[] = [];
    // Each node has to name all others. Otherwise it expects a smaller cluster, whose leader may omit one.
    for (const from of ports.keys()) {
      for (const [to, port] of ports.entries()) {
        if (to !== from) links.push({ ends: [from, to], tcp: await TcpLink.start(() => port) });
      }
    }
    const deadEnd = Bun.listen({
      hostname: "127.0.0.1",
      port: 0,
      socket: { open: (one) => void one.end(), data() {} },
    });
    const nodes = await Promise.all(
      ports.map((port, index) => {
        const routes = links
          .filter(({ ends: [from] }) => from === index)
          .map(({ tcp }) => `"nats-route://127.0.0.1:${tcp.port}"`);
        return startNats({
          version,
          domain,
          name: `node-${index}`,
          // Nodes also connect to the addresses that others advertise. This one hangs up, so the links stay
          // the only way.
          config: `cluster { name: "eddy", host: "127.0.0.1", port: ${port}, advertise: "127.0.0.1:${canBeCut ? deadEnd.port : port}", routes: [${routes}] }\n${config[index] ?? ""}`,
        });
      }),
    );
    await untilFormed(nodes);
    return new NatsCluster(nodes, links, deadEnd);
  }

  get urls(): string[] {
    return this.nodes.map((node) => node.url);
  }

  /**
   * Breaks the node's links. Clients still reach the node, but the node reaches no other. With `silently`, no
   * connection is closed.
   */
  cutOff(node: number, silently = false): void {
    for (const { ends, tcp } of this.#links) {
      if (!ends.includes(node)) continue;
      if (silently) tcp.silence();
      else tcp.cut();
    }
  }

  /** Restores all links. */
  mend(): void {
    for (const { tcp } of this.#links) tcp.mend();
  }

  /**
   * Resolves when a stream and its consumers have leaders and every replica has caught up. Returns the number
   * of the node that leads the stream.
   */
  async settled(stream: string): Promise<number> {
    let leads: string | undefined;
    await within(READY_MS, `the replicas of ${stream} have caught up`, async () => {
      const { leader, behind } = await this.#replicas(stream);
      leads = leader;
      return leader !== undefined && behind.length === 0;
    });
    return numberOf(leads as string);
  }

  /**
   * Resolves when two nodes agree on who leads a stream and its consumer. Until then, the cluster itself
   * cannot work on that queue.
   */
  async led(stream: string, consumer: string): Promise<void> {
    const views = new Map<NatsServer, string | undefined>();
    const led = Promise.withResolvers<void>();
    let isLed = false;
    for (const node of this.nodes) {
      void (async () => {
        while (!isLed) {
          const leaders = await Promise.all(
            [`STREAM.INFO.${stream}`, `CONSUMER.INFO.${stream}.${consumer}`].map(
              async (subject) => (await askOnce<Replicated>(node, subject))?.cluster?.leader,
            ),
          );
          views.set(node, leaders.every(Boolean) ? leaders.join() : undefined);
          const seen = [...views.values()].filter((view) => view !== undefined);
          isLed ||= new Set(seen).size < seen.length;
          if (!isLed) await Bun.sleep(20);
        }
        led.resolve();
      })();
    }
    await led.promise;
  }

  /** Returns the node that leads a stream, or one of its consumers. */
  async leaderOf(stream: string, consumer?: string): Promise<NatsServer> {
    const subject = consumer === undefined ? `STREAM.INFO.${stream}` : `CONSUMER.INFO.${stream}.${consumer}`;
    let leader: string | undefined;
    await within(READY_MS, `${subject} names a leader`, async () => {
      for (const node of this.nodes) leader ||= (await askOnce<Replicated>(node, subject))?.cluster?.leader;
      return Boolean(leader);
    });
    return this.nodes[numberOf(leader as string)] as NatsServer;
  }

  /** The leader of a stream, and the nodes whose replicas of the stream or of its consumers are behind. */
  async #replicas(stream: string): Promise<{ leader?: string; behind: string[] }> {
    for (const node of this.nodes) {
      const info = await askOnce<Replicated>(node, `STREAM.INFO.${stream}`);
      const list = await askOnce<{ consumers?: Replicated[] }>(node, `CONSUMER.LIST.${stream}`);
      const leader = info?.cluster?.leader;
      if (info === undefined || leader === undefined || list?.consumers === undefined) continue;
      const behind = [info, ...list.consumers].flatMap(({ cluster }) =>
        (cluster?.replicas ?? [])
          .filter(({ current, lag = 0 }) => !current || lag > 0)
          .map(({ name }) => name),
      );
      return { leader, behind };
    }
    return { behind: [] };
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop()));
    await Promise.all(this.#links.map(({ tcp }) => tcp.stop()));
    this.#deadEnd.stop();
  }
}

/** A stream or a consumer. */
interface Replicated {
  readonly cluster?: {
    readonly leader?: string;
    readonly replicas?: readonly {
      readonly name: string;
      readonly current: boolean;
      readonly lag?: number;
    }[];
  };
}

function numberOf(node: string): number {
  return Number(node.slice("node-".length));
}

async function within(ms: number, what: string, isTrue: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + ms;
  while (!(await isTrue())) {
    if (performance.now() > deadline) throw new Error(`Waited ${ms} ms in vain until ${what}`);
    await Bun.sleep(50);
  }
}

/** Sends a request to JetStream's API through one node. Undefined if there is no response. */
async function askOnce<T>(node: NatsServer, subject: string, body?: object): Promise<T | undefined> {
  const operator = await Operator.connect(node.url, { timeout: 1_000 }).catch(() => undefined);
  try {
    return await operator?.api<T>(subject, body).catch(() => undefined);
  } finally {
    await operator?.close();
  }
}
