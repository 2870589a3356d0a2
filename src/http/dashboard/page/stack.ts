/**
 * Tells the frames of Eddy and of the runtime from the user's. Pure.
 *
 * @module
 */

/** Eddy's files, as a package, in Deno's cache, or in a checkout. */
const EDDY = /[\\/](node_modules[\\/]eddy|eddy([\\/][\d.]+)?[\\/](src|dist))[\\/]/;
const RUNTIME = /[ (](node:|ext:|cloudflare-internal:|(native|unknown)[:)])|\(<anonymous>\)$/;

/** Returns a stack without those frames, and their number. Lines of the message always stay. */
export function foldStack(stack: string): { readonly text: string; readonly folded: number } {
  const lines = stack.split("\n");
  const kept = lines.filter((line) => !/^\s+at /.test(line) || !(EDDY.test(line) || RUNTIME.test(line)));
  return { text: kept.join("\n"), folded: lines.length - kept.length };
}
