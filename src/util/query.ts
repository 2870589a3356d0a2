/** Returns the parameters of a request. Its URL may be only a path, as on Bun without a Host header. */
export function queryOf({ url }: { readonly url: string }): URLSearchParams {
  return new URLSearchParams(/\?.*/.exec(url)?.[0]);
}
