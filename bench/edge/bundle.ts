/**
 * Bundles a Worker with wrangler's settings for esbuild, and with Eddy's source from any checkout.
 *
 * @module
 */
import { existsSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import { build, type Plugin } from "esbuild";

/** The package's Lua has no comments. See `tools/strip_script_comments.ts`. */
const WITHOUT_LUA_COMMENTS: Plugin = {
  name: "without Lua comments",
  setup: ({ onLoad }) =>
    onLoad({ filter: /adapters\/redis\/scripts\// }, async ({ path }) => ({
      contents: (await Bun.file(path).text()).replace(/^ *--(?: .*)?\n/gm, ""),
      loader: "ts",
    })),
};

/** Returns the module behind `eddy/app`. Up to 0.11.0 it was `workers.ts`, and before 0.6.0 none had NATS. */
export function appOf(checkout: string, hasNats: boolean): string {
  if (hasNats) return resolve(checkout, "runtimes/app/workers_nats.ts");
  const app = resolve(checkout, "runtimes/app/cloudflare.ts");
  return existsSync(app) ? app : resolve(checkout, "runtimes/app/workers.ts");
}

/** Returns the source of the module that the package exports to Workers. */
function adapterOf(checkout: string, name: string): string {
  const { exports } = JSON.parse(readFileSync(resolve(checkout, "package.json"), "utf8"));
  const { workerd, default: other } = exports[`./adapters/${name}`];
  return resolve(checkout, (workerd ?? other).replace(/^\.\/dist\/(.*)\.js$/, "$1.ts"));
}

export interface BundleOptions {
  /** A file in `workers/`, or an absolute path. */
  readonly entry: string;
  /** The root of Eddy's source. */
  readonly checkout: string;
  readonly hasNats: boolean;
  readonly outfile: string;
  /** Default true. */
  readonly minify?: boolean;
}

export async function bundle({
  entry,
  checkout,
  hasNats,
  outfile,
  minify = true,
}: BundleOptions): Promise<void> {
  await build({
    entryPoints: [resolve(import.meta.dir, "workers", entry)],
    absWorkingDir: checkout,
    nodePaths: [resolve(checkout, "node_modules")],
    outfile,
    bundle: true,
    minify,
    keepNames: true,
    format: "esm",
    target: "es2024",
    conditions: ["workerd", "worker", "browser"],
    external: ["cloudflare:*", "node:*", "crypto"],
    // With `nodejs_compat`, wrangler lets nats.ws require Node's module.
    banner: { js: hasNats ? 'import nodeCrypto from "node:crypto"; const require = () => nodeCrypto;' : "" },
    alias: {
      "eddy/app": appOf(checkout, hasNats),
      "eddy/client": resolve(checkout, "src/http/clients/client.ts"),
      "eddy/workers": resolve(checkout, "runtimes/app/workers_mod.ts"),
      "eddy/adapters/nats": adapterOf(checkout, "nats"),
      "eddy/adapters/redis": adapterOf(checkout, "redis"),
    },
    plugins: [WITHOUT_LUA_COMMENTS],
    logLevel: "error",
  });
}
