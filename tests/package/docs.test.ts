// needs: nats, postgres, rabbitmq, registry
/**
 * The documentation works: programs are type-checked and run, and commands are run.
 *
 * Each page gets a folder of its own, like a reader's project, with the programs of the page.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { chmod, mkdir, mkdtemp, rm, symlink } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { basename, join, resolve } from "node:path";
import { copyCheckout } from "../support/checkout_copy.ts";
import { linkPackages } from "../support/linked_packages.ts";
import { startNats } from "../support/nats_server.ts";
import { Operator } from "../support/nats_tap.ts";
import {
  pages as allPages,
  type CodeBlock,
  FRAMEWORKS_PAGE,
  type Page,
  pageAt,
  RELEASE_FRAMEWORKS,
} from "../support/pages.ts";
import { startPostgres } from "../support/postgres_server.ts";
import { startRabbitMq } from "../support/rabbitmq_server.ts";
import { sized } from "../support/sized.ts";
import { Workerd } from "../support/workerd.ts";
import { FILE_LINE, filesAfter, GUIDE } from "./guide/files.ts";

const ROOT = resolve(import.meta.dir, "../..");
/** The addresses in examples. Tests use free ports. */
const NATS_URL = "ws://127.0.0.1:8080";
const POSTGRES_URL = "postgres://localhost/app";
const RABBITMQ_URL = "amqp://localhost";
const WITH_SERVER = [NATS_URL, POSTGRES_URL, RABBITMQ_URL];
const HTTP_PORT = "8787";
const POSTGRES_PAGES = ["docs/reference/brokers/postgres.md", "docs/recipes/database.md"];

/**
 * The pages, without the blocks that need a framework, which the release tests type-check and run.
 * The guide's files are left out too, because they span several blocks and pages.
 */
const pages = allPages.map((page) => ({
  ...page,
  blocks: page.blocks.filter(
    ({ section, body }) =>
      !(GUIDE.includes(page) && FILE_LINE.test(body)) &&
      !(page.path === FRAMEWORKS_PAGE && RELEASE_FRAMEWORKS.includes(section)) &&
      !(page.path === "docs/recipes/cloudflare-frameworks.md" && section !== ""),
  ),
}));

let scratch: string;

beforeAll(async () => {
  scratch = await mkdtemp(join(tmpdir(), "eddy-docs-"));
  const modules = join(scratch, "node_modules");
  linkPackages(scratch);
  await symlink(ROOT, join(modules, "eddy"));
  // As npm does for a package's commands.
  const main = join(ROOT, "dist/runtimes/main.js");
  await chmod(main, 0o755);
  await symlink(main, join(modules, ".bin/eddy"));
  for (const page of pages) {
    const folder = folderOf(page);
    await mkdir(folder, { recursive: true });
    for (const [index, block] of page.blocks.entries()) {
      if (block.language === "ts") await Bun.write(join(folder, fileOf(block, index)), block.body);
    }
    await Bun.write(join(folder, "package.json"), '{ "private": true, "type": "module" }');
    await symlink(modules, join(folder, "node_modules"));
  }
  for (const page of GUIDE) await writeGuideFiles(page, folderOf(page));
});
afterAll(async () => {
  await rm(scratch, { recursive: true });
});

const folderOf = ({ path }: Page) => join(scratch, path.replace(/\.md$/, "").replaceAll("/", "-"));
const fileOf = ({ file }: CodeBlock, index: number) => file ?? `program_${index}.ts`;

async function writeGuideFiles(page: Page, folder: string): Promise<void> {
  for (const [name, text] of Object.entries(filesAfter(page)))
    if (name.endsWith(".ts")) await Bun.write(join(folder, name), text);
}

/** Starts a command as on a machine with current versions of Node, Bun and Deno. */
function start(cwd: string, command: string[]) {
  return Bun.spawn(command, {
    cwd,
    env: {
      ...process.env,
      PATH: `${join(ROOT, "node_modules/.bin")}:${cwd}/node_modules/.bin:${process.env.PATH}`,
      NO_COLOR: "1",
      EDDY_TOKEN: "dev",
    },
    stdio: ["ignore", "pipe", "pipe"],
  });
}

async function run(cwd: string, command: string[]): Promise<string> {
  const child = start(cwd, command);
  const [out, err] = await Promise.all([
    new Response(child.stdout).text(),
    new Response(child.stderr).text(),
  ]);
  expect({ command, code: await child.exited, err: child.exitCode === 0 ? "" : out + err }).toEqual({
    command,
    code: 0,
    err: "",
  });
  return out;
}

describe("programs are well typed", () => {
  // A declared context holds for a whole project, so each such page is a project of its own.
  const declaring = pages.filter(({ text }) => text.includes("interface Register"));
  for (const page of declaring) test(page.path, () => checkTypes(basename(folderOf(page)), [page]));
  const others = pages.filter((page) => !declaring.includes(page));
  test("the other pages", () => checkTypes("others", others));

  async function checkTypes(name: string, project: readonly Page[]): Promise<void> {
    const config = {
      extends: join(ROOT, "tsconfig.json"),
      compilerOptions: { typeRoots: [join(ROOT, "node_modules/@types")] },
      include: [
        "globals/*.ts",
        ...project.flatMap((page) =>
          ["*.ts", "supabase/**/*.ts"].map((files) => `${basename(folderOf(page))}/${files}`),
        ),
      ],
      exclude: [],
    };
    const file = join(scratch, `tsconfig.${name}.json`);
    await Bun.write(file, JSON.stringify(config));
    const deno =
      "cron(name: string, at: string, run: () => Promise<void>): void; serve(f: (r: Request) => unknown): void; env: { get(name: string): string | undefined }";
    await Bun.write(join(scratch, "globals/deno.d.ts"), `declare const Deno: { ${deno} };`);
    const child = Bun.spawn([join(ROOT, "node_modules/.bin/tsc"), "-p", file, "--singleThreaded"], {
      env: { ...process.env, GOGC: "400" },
      stdio: ["ignore", "pipe", "pipe"],
    });
    expect(await new Response(child.stdout).text()).toBe("");
    expect(await child.exited).toBe(0);
  }
});

describe("programs print what the page says", () => {
  for (const page of pages) {
    for (const [index, block] of page.blocks.entries()) {
      const { body, output } = block;
      if (output === undefined || WITH_SERVER.some((url) => body.includes(url))) continue;
      test(`${page.path}, ${fileOf(block, index)}`, async () => {
        expect(await run(folderOf(page), ["bun", fileOf(block, index)])).toBe(output);
      });
    }
  }

  test.each(POSTGRES_PAGES)("%s, with a server", async (path) => {
    const page = pageAt(path);
    const server = await startPostgres();
    try {
      for (const [index, block] of page.blocks.entries()) {
        if (block.language !== "ts") continue;
        const file = fileOf(block, index);
        await Bun.write(join(folderOf(page), file), block.body.replace(POSTGRES_URL, server.url));
        expect(await run(folderOf(page), ["bun", file])).toBe(block.output ?? "");
      }
    } finally {
      await server.stop();
    }
  });

  test("docs/recipes/call-url.md, with a receiver", async () => {
    const folder = folderOf(pageAt("docs/recipes/call-url.md"));
    const ids: (string | null)[] = [];
    using receiver = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      async fetch(request) {
        ids.push(request.headers.get("idempotency-key"));
        const statuses = (await request.json()) as number[];
        const status = statuses[ids.filter((id) => id === ids.at(-1)).length - 1] ?? 503;
        return new Response("Thanks", { status, headers: { "retry-after": "0" } });
      },
    });
    await Bun.write(
      join(folder, "main.mjs"),
      `import { createJobs } from "eddy/app";
      import { calls, failures, responses } from "./calls.ts";
      const jobs = createJobs({ queues: [calls, responses, failures], log() {} });
      for (const [id, payload] of [["a", [429, 200]], ["b", [404]], ["c", []]]) {
        await jobs.enqueue(calls, { url: "${receiver.url}", payload }, { id });
        await jobs.drain();
      }
      await jobs.close();`,
    );
    expect(await run(folder, ["bun", "main.mjs"])).toBe(
      "a 200 Thanks\nb 404 Thanks\nc gave up: All attempts are used up (40 of 40). Last retry: Status 503\n",
    );
    expect(ids.join("")).toBe(`aab${"c".repeat(40)}`);
  });

  test("docs/recipes/webhook.md, with Stripe's signatures", async () => {
    const folder = folderOf(pageAt("docs/recipes/webhook.md"));
    const program = `
      import { testJobs } from "eddy/testing";
      import Stripe from "stripe";
      import { jobs, orders, webhook } from "./webhook.ts";
      const app = testJobs(jobs);
      const object = { amount: 500, metadata: { order: (await jobs.enqueue(orders, { cents: 500 })).id } };
      async function send(secret) {
        const body = JSON.stringify({ type: "payment_intent.succeeded", data: { object } });
        const signature = await Stripe.webhooks.generateTestHeaderStringAsync({ payload: body, secret });
        const init = { method: "POST", body, headers: { "stripe-signature": signature } };
        console.log(await (await webhook(new Request("http://localhost", init), "right")).text());
      }
      for (const secret of ["wrong", "right", "right"]) await send(secret);
      console.log((await app.run())[0].result);
      await send("right");
      object.metadata.order = "missing";
      await send("right");`;
    expect(await run(folder, ["bun", "-e", program])).toBe(
      "Invalid signature\ndelivered\nrepeated\npaid\nended\nUnknown order\n",
    );
  });

  test("docs/reference/brokers/durable-objects.md, in a Worker", async () => {
    const printed = Promise.withResolvers<void>();
    const workerd = await Workerd.start({
      entry: join(folderOf(pageAt("docs/reference/brokers/durable-objects.md")), "shop.ts"),
      objects: { SHOP: "Shop" },
      output: (text) => text.includes("Receipt for tea") && printed.resolve(),
    });
    try {
      expect(await (await workerd.fetch("/")).text()).toBe("Thank you");
      await printed.promise;
    } finally {
      await workerd.stop();
    }
  });

  test("docs/reference/brokers/rabbitmq.md, with a server", async () => {
    const page = pageAt("docs/reference/brokers/rabbitmq.md");
    const { body = "", output } = page.blocks.find((block) => block.output !== undefined) ?? {};
    const server = await startRabbitMq();
    try {
      await Bun.write(join(folderOf(page), "invoices.ts"), body.replace(RABBITMQ_URL, server.url));
      expect(await run(folderOf(page), ["bun", "invoices.ts"])).toBe(output as string);
    } finally {
      await server.stop();
    }
    // The server starts slowly on a busy machine.
  }, 600_000);

  test("docs/reference/brokers/nats.md, with a stream of orders", async () => {
    const page = pageAt("docs/reference/brokers/nats.md");
    const { body = "", output } = page.blocks.find((block) => block.body.includes(NATS_URL)) ?? {};
    const server = await startNats();
    const operator = await Operator.connect(server.url);
    try {
      const stream = { name: "ORDERS", subjects: ["orders.new"], retention: "workqueue", discard: "new" };
      await operator.api("STREAM.CREATE.ORDERS", stream);
      const config = { durable_name: "eddy", ack_policy: "explicit" };
      await operator.api("CONSUMER.DURABLE.CREATE.ORDERS.eddy", { stream_name: "ORDERS", config });
      await operator.publish("orders.new", '{"id":7}');
      await Bun.write(join(folderOf(page), "orders.ts"), body.replace(NATS_URL, server.url));
      expect(await run(folderOf(page), ["bun", "orders.ts"])).toBe(output as string);
    } finally {
      await operator.close();
      await server.stop();
    }
  });
});

describe("the other samples run", () => {
  for (const page of pages) {
    for (const [index, block] of page.blocks.entries()) {
      const { language, body, output } = block;
      // The tests in tests/package/bundlers run these with Deno and Next.js.
      const needsHost = page.path.startsWith("docs/recipes/") && /\bDeno\.|"@\//.test(body);
      const hasOwnTest =
        WITH_SERVER.some((url) => body.includes(url)) ||
        page.blocks.some((one) => one.language === "sh" && one.body.includes(`node ${block.file}`));
      if (language !== "ts" || output !== undefined || needsHost || hasOwnTest) continue;
      test(`${page.path}, ${fileOf(block, index)}`, async () => {
        const file = join(folderOf(page), fileOf(block, index));
        if (
          /"(eddy\/workers|eddy\/runtimes\/workers|cloudflare:workers)"/.test(body) &&
          body.includes("export default")
        )
          return await runAsWorker(file, body);
        const load = `await import(${JSON.stringify(file)}); process.exit()`;
        const command = file.endsWith(".test.ts") ? [...testRunnerOf(body), file] : ["bun", "-e", load];
        // `./examples/json_file_broker.test.ts` runs the other topics of the conformance cases.
        const topics = body.includes("registerCases(") ? sized(["-t", "declares|settle:"], []) : [];
        await run(folderOf(page), ["env", "EDDY_BROKER=memory:", "PORT=0", ...command, ...topics]);
      });
    }
  }

  const testRunnerOf = (body: string) =>
    body.includes('"node:test"') ? ["node", "--test"] : ["bun", "test", "--timeout=60000"];

  async function runAsWorker(entry: string, body: string): Promise<void> {
    const classes = [...body.matchAll(/^export class (\w+)/gm)].map(([, name = ""]) => name);
    const bindingOf = (name: string) => name.replace(/\B[A-Z]/g, "_$&").toUpperCase();
    const objects = Object.fromEntries(classes.map((name) => [bindingOf(name), name]));
    const workerd = await Workerd.start({ entry, objects, bindings: { EDDY_TOKEN: "secret" } });
    try {
      expect((await workerd.fetch("/v1/queues")).status).not.toBe(500);
    } finally {
      await workerd.stop();
    }
  }
});

describe("commands", () => {
  for (const page of pages.filter(({ path }) => path !== "README.md" && !path.startsWith("docs/guide/"))) {
    if (page.blocks.every(({ language }) => language !== "sh")) continue;
    test.concurrent(page.path, () => follow(page, folderOf(page)));
  }

  test("the guide, in a new project beside a clone", async () => {
    const [creation] = GUIDE[0].blocks;
    let calls = 0;
    using service = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => Response.json(++calls) });
    // No folder above has packages that the project could use by mistake.
    const folder = await mkdtemp(join(tmpdir(), "eddy-beginner-"));
    const project = join(folder, "my-jobs");
    try {
      await copyCheckout(join(folder, "eddy"));
      await follow({ ...GUIDE[0], blocks: [creation] }, join(folder, "eddy"));
      await Bun.write(join(project, ".env"), `SERVICE_URL=${service.url.origin}`);
      for (const page of GUIDE) {
        await writeGuideFiles(page, project);
        await follow({ ...page, blocks: page.blocks.filter((block) => block !== creation) }, project);
      }
      expect(calls).toBe(1);
    } finally {
      await rm(folder, { recursive: true });
    }
    // Installs packages.
  }, 600_000);

  /** Runs the page's commands in a folder. Workers run until the end of the page. */
  async function follow({ blocks }: Page, folder: string): Promise<void> {
    const port = await freePort();
    const workers: ReturnType<typeof start>[] = [];
    try {
      for (const { body } of blocks.filter(({ language }) => language === "sh")) {
        const script = body.replaceAll(HTTP_PORT, port).trim();
        if (script.startsWith("eddy worker")) workers.push(await startWorker(folder, script));
        else await run(folder, ["bash", "-euo", "pipefail", "-c", script]);
      }
    } finally {
      for (const worker of workers) worker.kill();
      for (const worker of workers) await worker.exited;
    }
  }

  /** Starts a worker, and waits until it says that it is ready. */
  async function startWorker(folder: string, command: string) {
    const worker = start(folder, ["bash", "-c", `exec ${command}`]);
    const ready = command.includes("--http") ? "Serving HTTP" : "Ready";
    let output = "";
    for await (const chunk of worker.stdout) {
      output += new TextDecoder().decode(chunk);
      if (output.includes(ready)) return worker;
    }
    throw new Error(`The worker ended: ${output}${await new Response(worker.stderr).text()}`);
  }
});

async function freePort(): Promise<string> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  await new Promise((resolve) => server.close(resolve));
  return String(port);
}
