/**
 * `--watch`: runs the command in a child process, and restarts that when a source file changes.
 *
 * @module
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { dirname, relative, resolve, sep } from "node:path";
import process from "node:process";
import { type FSWatcher, watch } from "chokidar";
import type { LogSink } from "../../../src/log.ts";
import { type Context, MISUSED } from "../command.ts";
import { systemCodeOf } from "../output/output.ts";

/** Other files are left out, because a handler that writes one would restart its own worker. */
const SOURCE = /\.[cm]?[jt]sx?$|(^|[\\/])(package|[jt]sconfig.*|deno)\.jsonc?$/;

/** Editors and formatters write several times for one save. The restart waits for so many milliseconds. */
const QUIET_MS = 100;

/** Deno reports reads as changes, and Bun 1.3 stops watching a file that an editor replaces. */
const MUST_POLL: boolean = "Deno" in globalThis || /^1\.3\./.test(process.versions.bun ?? "");
const POLL_MS = 300;

/**
 * Runs this process's command without `--watch` until a stop signal comes, and returns the exit code. Each
 * worker stops gracefully before the next one starts.
 *
 * @param file the worker's file, if the user named it.
 */
export async function runWatching(context: Context, file: string | undefined, log: LogSink): Promise<number> {
  const { platform } = context;
  let child: ChildProcess | undefined;
  let changed = Promise.withResolvers<void>();
  let isStopping = false;
  let cancelRestart = () => {};

  const stopChild = (signal: NodeJS.Signals) => {
    // A second signal would end it at once, with its jobs held.
    if (child?.killed === false) child.kill(signal);
    changed.resolve();
  };
  const watcher = watchSources([".", dirname(file ?? ".")], context.envFiles?.paths ?? []);
  watcher.on("error", (error) => log("warn", "A file cannot be watched", { error: systemCodeOf(error) }));
  watcher.on("all", (event, path) => {
    if (event === "addDir" || event === "unlinkDir" || isStopping) return;
    cancelRestart();
    cancelRestart = platform.setTimer(QUIET_MS, () => {
      log("info", "Restarting", { changed: relative(".", path) });
      stopChild("SIGTERM");
    });
  });
  await new Promise<void>((ready) => watcher.once("ready", ready));

  const forget = platform.onStop((signal) => {
    isStopping = true;
    stopChild(signal as NodeJS.Signals);
  });
  process.once("exit", () => child?.kill("SIGKILL"));
  try {
    for (let isFirst = true; !isStopping; isFirst = false) {
      changed = Promise.withResolvers();
      child = startChild(context);
      const [code] = await once(child, "exit");
      // No change of a file corrects the command line.
      if (isFirst && code === MISUSED) return MISUSED;
      if (!child.killed) log("warn", "The worker has ended. It starts again when a file changes", {});
      await changed.promise;
    }
    return 0;
  } finally {
    cancelRestart();
    forget();
    await watcher.close();
  }
}

/** Watches these files, and the sources in these folders. Skips packages and hidden folders. */
function watchSources(folders: readonly string[], files: readonly string[]): FSWatcher {
  const roots = folders.map((folder) => resolve(folder));
  const named = new Set([...roots, ...files.map((file) => resolve(file))]);
  const isSkipped = (name: string) => name === "node_modules" || name.startsWith(".");
  return watch([...named], {
    ignoreInitial: true,
    ignorePermissionErrors: true,
    usePolling: MUST_POLL,
    interval: POLL_MS,
    ignored(path, stats) {
      if (named.has(resolve(path))) return false;
      if (resolve(path) === resolve("vendor/eddy")) return true;
      if (stats?.isFile() && !SOURCE.test(path)) return true;
      return roots.every((root) => relative(root, path).split(sep).some(isSkipped));
    },
  });
}

function startChild({ shell, env, envFiles }: Context): ChildProcess {
  const args = process.argv.slice(2).filter((arg) => arg !== "--watch");
  // The child loads the files itself, so that it sees their changes.
  const inherited = Object.entries(env).filter(([name]) => !envFiles?.variables.includes(name));
  const runtimeArgs = shell.restartArgs?.() ?? [...process.execArgv, ...shell.program.slice(1)];
  return spawn(process.execPath, [...runtimeArgs, ...args], {
    stdio: "inherit",
    env: Object.fromEntries(inherited),
  });
}
