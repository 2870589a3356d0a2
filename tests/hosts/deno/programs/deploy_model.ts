/**
 * Runs an app by Deno Deploy's rules, and fires its crons once. The app is imported, so `import.meta.main` is
 * false. Its crons count only if they are registered before its server starts, and it must start one.
 */
const crons: (() => unknown)[] = [];
let server: Deno.HttpServer<Deno.NetAddr> | undefined;
const { serve } = Deno;

Object.assign(Deno, {
  cron(...args: unknown[]) {
    if (server === undefined) crons.push(args.at(-1) as () => unknown);
  },
  serve(...args: unknown[]) {
    server = serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, args.at(-1) as Deno.ServeHandler);
    return server;
  },
});

await import(Deno.args[0] as string);
if (server === undefined) throw new Error("The warm-up failed: the app starts no server");
if (crons.length === 0) throw new Error("The app has no cron");
console.log(`Warm-up: ${(await fetch(`http://127.0.0.1:${server.addr.port}`)).status}`);
for (const cron of crons) await cron();
Deno.exit(0);

export {};
