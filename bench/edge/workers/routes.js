/**
 * The routes that all measured Workers have. These files are JavaScript, because only the bundler knows
 * where their imports lead.
 *
 * @module
 */

export const BODY = { to: "ada@example.com", subject: "Hello" };

// workerd formats each line for a terminal. Cloudflare does not.
for (const level of ["debug", "log", "info", "warn"]) console[level] = () => {};

/**
 * `/enqueue` adds one job, `/fill?jobs=N` adds many, and `/cron` returns how many it ran. A bare Worker makes
 * as many requests as `?requests=N` says.
 */
export function routes(actions) {
  return {
    async fetch(request) {
      const { pathname, searchParams } = new URL(request.url);
      const numbers = Object.fromEntries([...searchParams].map(([name, text]) => [name, Number(text)]));
      return Response.json((await actions[pathname.slice(1)](numbers)) ?? null);
    },
  };
}
