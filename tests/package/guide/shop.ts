/** Runs the guide's finished app with the guide's own commands. */
import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { linkPackages } from "../../support/linked_packages.ts";
import type { Page } from "../../support/pages.ts";
import { until } from "../../support/until.ts";
import { RunningCommand, scratch } from "../../surfaces/cli/process.ts";
import { commandWith, filesAfter, GUIDE, SERVICE_URL } from "./files.ts";

const ROOT = join(import.meta.dir, "../../..");

export const HOSTS = ["Bun", "workerd"] as const;

/**
 * Starts the app and the stand-in. The broker's token must be `dev`. `intercept` sees each call first, and
 * `edit` may change the guide's files.
 */
export async function startShop(
  host: (typeof HOSTS)[number],
  brokerUrl: string,
  intercept: (path: string) => Promise<Response | undefined>,
  edit?: (files: Record<string, string>) => void,
) {
  await using stack = new AsyncDisposableStack();
  const files = filesAfter(GUIDE.at(-1) as Page);
  edit?.(files);
  // A call must not time out on a busy machine.
  for (const [name, text] of Object.entries(files))
    files[name] = text.replace(/timeout: "\d+s"/g, 'timeout: "2m"');
  const project = stack.use(
    await scratch({
      ...files,
      "package.json": readFileSync(join(ROOT, "templates/bun/package.json")),
      "stand-in.ts": (files["stand-in.ts"] as string).replace(
        '9000, "127.0.0.1"',
        '0, "127.0.0.1", function () { console.log("http://127.0.0.1:" + this.address().port + "/") }',
      ),
    }),
  );
  linkPackages(project.path);
  symlinkSync(ROOT, project.file("node_modules/eddy"));
  symlinkSync(join(ROOT, "dist/runtimes/main.js"), project.file("node_modules/.bin/eddy"));

  const env = { PATH: `${project.file("node_modules/.bin")}:${process.env.PATH}`, NO_COLOR: "1" };
  const processes = stack.use(new AsyncDisposableStack());
  const start = (line: string): RunningCommand => {
    // npx would not pass the signal on.
    const script = `exec env ${line.replace("npx ", "")}`;
    return processes.adopt(
      new RunningCommand(["bash", "-c", script], { cwd: project.path, env }),
      async (one) => {
        one.signal("SIGTERM");
        await one.exited();
      },
    );
  };

  const standIn = start(commandWith("bun stand-in.ts"));
  const [standInUrl] = await standIn.outputs(/http:\S+\d(?=\/)/);
  const service = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch(request) {
      if (request.headers.get("authorization") !== "Bearer dev") return new Response(null, { status: 401 });
      const [{ pathname }, body] = [new URL(request.url), await request.text()];
      return (await intercept(pathname)) ?? (await fetch(standInUrl + pathname, { method: "POST", body }));
    },
  });
  stack.defer(() => service.stop(true));
  const secrets = `${files[".env"]}`.replace(SERVICE_URL, service.url.origin);
  await Bun.write(project.file(".env"), secrets.replace(/(?<=EDDY_BROKER=).+/, brokerUrl));

  const runner = start(
    host === "Bun"
      ? `PORT=0 ${commandWith("bun run serve")}`
      : `${commandWith("wrangler dev")} --ip 127.0.0.1 --port 0 --inspector-port 0`,
  );
  const address = () => /Ready (?:url=|on )http:\/\/(\S+)\n/.exec(runner.out + runner.err)?.[1] ?? "";
  await runner.outputs(/Ready/);
  await until("the server listens", () => address() !== "");

  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await start(line.replace("localhost:8787", address())).ended();
    if (code !== 0) throw new Error(`${line} has exited with ${code}: ${out}${err}`);
    return out;
  };
  const started = stack.move();
  return {
    run,
    output: () => runner.out + runner.err,
    /** Returns the lines that the stand-in has printed for this path. */
    calls: (path: string) => standIn.out.split("\n").filter((line) => line.startsWith(`${path} `)),
    /** Fires the cron, if the host has one. */
    cron: async () => void (host === "workerd" && (await run(commandWith("/cdn-cgi/")))),
    [Symbol.asyncDispose]: () => started.disposeAsync(),
  };
}
