/**
 * Runs a Worker in workerd with the limits of production ({@linkcode Rules}), for tests on Bun.
 *
 * @module
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { builtinModules } from "node:module";
import { tmpdir } from "node:os";
import { join, relative, resolve } from "node:path";
import type { BunPlugin } from "bun";
import { convertV4MiniflareOptions, Miniflare, type MiniflareOptions } from "miniflare";
import { killWorkerd } from "./workerd_process.ts";
import type { InvocationRecord, Rules } from "./workerd_rules.ts";

export interface WorkerdOptions {
  /** The Worker's module. */
  readonly entry: string;
  /** Bindings that are texts. */
  readonly bindings?: Readonly<Record<string, string>>;
  /** The class of each Durable Object binding. */
  readonly objects?: Readonly<Record<string, string>>;
  /** The queue of each binding of Cloudflare Queues. */
  readonly queues?: Readonly<Record<string, string>>;
  /** The queues that the Worker consumes, with their settings. */
  readonly consumes?: Readonly<Record<string, QueueConsumerSettings>>;
  /** The bindings of R2 buckets. */
  readonly buckets?: readonly string[];
  /** The database of each Hyperdrive binding. */
  readonly hyperdrives?: Readonly<Record<string, string>>;
  /** The Worker's static assets, as in wrangler.jsonc. */
  readonly assets?: { readonly directory: string; readonly binding: string };
  readonly rules?: Rules;
  /** Plugins for bundling the module. */
  readonly plugins?: readonly BunPlugin[];
  /** Compatibility flags, as in wrangler.toml. A bundle with Node's modules needs `nodejs_compat`. */
  readonly flags?: readonly string[];
  /** The loopback port, which stays the same after a restart. Default: a free one each time. */
  readonly port?: number;
  /** The folder for the objects' data. Default: a temporary one. */
  readonly folder?: string;
  /** Receives what the Worker prints. By default it is dropped. */
  readonly output?: (text: string) => void;
}

export interface QueueConsumerSettings {
  readonly maxBatchSize?: number;
  /** In seconds. */
  readonly maxBatchTimeout?: number;
  readonly maxRetries?: number;
  readonly deadLetterQueue?: string;
}

/** The result of a batch that was delivered without a queue. */
export interface BatchResult {
  readonly outcome: string;
  readonly ackAll: boolean;
  readonly explicitAcks: readonly string[];
  readonly retryMessages: readonly { readonly msgId: string; readonly delaySeconds?: number }[];
}

/** As in wrangler.toml. */
const COMPATIBILITY_DATE = "2026-04-01";
const RULES = resolve(import.meta.dir, "workerd_rules.ts");
/** Stands for the rules in a bundle, so that tests with different rules can share the bundle. */
const RULES_PLACEHOLDER = "RULES_OF_THE_TEST";
const ROOT = resolve(import.meta.dir, "../..");

export class Workerd {
  readonly #options: MiniflareOptions;
  readonly #folder: string;
  readonly #ownFolder: boolean;
  #miniflare: Miniflare;
  #url: Promise<URL>;
  #disposed: Promise<void> | undefined;

  private constructor(options: MiniflareOptions, folder: string, ownFolder: boolean) {
    this.#options = options;
    this.#folder = folder;
    this.#ownFolder = ownFolder;
    this.#miniflare = new Miniflare(options);
    this.#url = this.#miniflare.ready;
  }

  /** Bundles the module and starts workerd with it. */
  static async start(options: WorkerdOptions): Promise<Workerd> {
    const folder = options.folder ?? mkdtempSync(join(tmpdir(), "eddy-workerd-"));
    const bundle = await bundleOf(options, folder);
    const contents = bundle.replace(RULES_PLACEHOLDER, JSON.stringify(options.rules ?? {}));
    const workerd = new Workerd(
      convertV4MiniflareOptions({
        // Miniflare would download the values of `request.cf` otherwise.
        cf: false,
        telemetry: { enabled: false },
        modules: [{ type: "ESModule", path: "main.js", contents }],
        ...(options.port === undefined ? {} : { port: options.port }),
        compatibilityDate: COMPATIBILITY_DATE,
        // Tells the rules which invocation a request belongs to.
        compatibilityFlags: [...new Set(["nodejs_als", ...(options.flags ?? [])])],
        bindings: { ...options.bindings },
        durableObjects: Object.fromEntries(
          Object.entries(options.objects ?? {}).map(([binding, className]) => [
            binding,
            { className, useSQLite: true },
          ]),
        ),
        queueProducers: { ...options.queues },
        queueConsumers: { ...options.consumes },
        r2Buckets: [...(options.buckets ?? [])],
        hyperdrives: { ...options.hyperdrives },
        ...(options.assets && { assets: { ...options.assets, routerConfig: { has_user_worker: true } } }),
        resourcePersistencePath: join(folder, "objects"),
        // Ignores log lines of the tested code, and workerd's own about objects that tests end.
        handleStructuredLogs: ({ message }) => options.output?.(`${message}\n`),
      }),
      folder,
      options.folder === undefined,
    );
    await workerd.#url;
    return workerd;
  }

  /** Returns the address at which other programs reach the Worker. */
  url(): Promise<URL> {
    return this.#url;
  }

  /** Sends a request to the Worker. */
  async fetch(path: string, init: RequestInit = {}): Promise<Response> {
    // On Bun, Miniflare's `dispatchFetch` cannot redirect a request to workerd.
    const response = await fetch((await this.url()).origin + path, init);
    // The body is decoded, and tests may pass it on.
    response.headers.delete("content-encoding");
    return response;
  }

  /** Sends a request and returns its JSON response. Fails unless the status is 2xx. */
  async json<T>(path: string, init: RequestInit = {}): Promise<T> {
    const response = await this.fetch(path, init);
    const text = await response.text();
    if (!response.ok) throw new Error(`${path} answered ${response.status}: ${text.slice(0, 2000)}`);
    return JSON.parse(text) as T;
  }

  /** Runs the cron. Returns `"ok"` or `"exception"`. */
  async scheduled(cron = "* * * * *"): Promise<string> {
    const worker = (await this.#miniflare.getWorker()) as unknown as {
      scheduled(event: { cron: string }): Promise<{ outcome: string }>;
    };
    return (await worker.scheduled({ cron })).outcome;
  }

  /** Delivers a batch of Cloudflare Queues. The messages need not be in a queue. */
  async deliver(
    queue: string,
    messages: readonly { id: string; timestamp: Date; attempts: number; body: unknown }[],
  ): Promise<BatchResult> {
    const worker = (await this.#miniflare.getWorker()) as unknown as {
      queue(name: string, messages: readonly unknown[]): Promise<BatchResult>;
    };
    return await worker.queue(queue, messages);
  }

  /** Returns what the invocations since the last call did. */
  records(): Promise<InvocationRecord[]> {
    return this.json<InvocationRecord[]>("/__rules");
  }

  /** Changes the limits and clears the records. `null` means no limit. */
  async setRules(limits: Pick<Rules, "requests" | "connections" | "wallMs" | "renews" | "steadyClock">) {
    await this.json("/__rules", { method: "POST", body: JSON.stringify(limits) });
  }

  /** Ends workerd with SIGKILL. It stays down until {@linkcode restart}. */
  async kill(): Promise<void> {
    // Miniflare starts a new workerd unless it is disposed of before it sees the exit.
    await Promise.all([killWorkerd(), this.#dispose()]);
  }

  #dispose(): Promise<void> {
    this.#disposed ??= this.#miniflare.dispose();
    return this.#disposed;
  }

  /** Restarts workerd with the same objects. */
  async restart(): Promise<void> {
    await this.#dispose();
    this.#miniflare = new Miniflare(this.#options);
    this.#disposed = undefined;
    this.#url = this.#miniflare.ready;
    await this.#url;
  }

  async stop(): Promise<void> {
    await this.#dispose();
    if (this.#ownFolder) rmSync(this.#folder, { recursive: true, force: true });
  }
}

/** Lets packages import Node's modules without the prefix `node:`, as wrangler does. */
const NODE_MODULES: BunPlugin = {
  name: "node modules",
  setup(build) {
    const filter = new RegExp(`^(${builtinModules.join("|")})$`);
    build.onResolve({ filter }, ({ path }) => ({ path: `node:${path}`, external: true }));
  },
};

const bundles = new Map<string, Promise<string>>();

/** Builds each module of the checkout once. Tests may rewrite other modules, or change one with plugins. */
function bundleOf(options: WorkerdOptions, folder: string): Promise<string> {
  const path = relative(ROOT, options.entry);
  if (path.startsWith("..") || path.includes("node_modules") || options.plugins)
    return build(options, folder);
  const key = JSON.stringify([path, options.objects, options.flags]);
  const bundle = bundles.get(key) ?? build(options, folder);
  bundles.set(key, bundle);
  return bundle;
}

async function build(options: WorkerdOptions, folder: string): Promise<string> {
  const entry = resolve(options.entry);
  const classes = [...new Set(Object.values(options.objects ?? {}))];
  const install = join(folder, "install.ts");
  const main = join(folder, "main.ts");
  writeFileSync(
    install,
    `import { install } from ${JSON.stringify(RULES)};\ninstall(${RULES_PLACEHOLDER});\n`,
  );
  writeFileSync(
    main,
    [
      `import ${JSON.stringify(install)};`,
      `import { handlerUnderRules, objectUnderRules } from ${JSON.stringify(RULES)};`,
      `import * as entry from ${JSON.stringify(entry)};`,
      "export default handlerUnderRules(entry.default);",
      ...classes.map((name) => `export class ${name} extends objectUnderRules(entry.${name}) {}`),
    ].join("\n"),
  );
  const built = await Bun.build({
    entrypoints: [main],
    target: "browser",
    format: "esm",
    conditions: ["workerd", "worker"],
    external: ["cloudflare:*", "node:*"],
    plugins: [
      ...(options.plugins ?? []),
      ...(options.flags?.includes("nodejs_compat") ? [NODE_MODULES] : []),
    ],
  });
  const [output] = built.outputs;
  if (!built.success || output === undefined) {
    throw new Error(`Cannot bundle ${entry}: ${built.logs.map(String).join("; ").slice(0, 2000)}`);
  }
  return await output.text();
}
