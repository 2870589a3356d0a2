/**
 * Removes secrets from the text of an error. Runtimes and clients quote the address of a failed request,
 * whose login, path or query may be a credential. The dashboard imports this file too.
 *
 * @module
 */

/** An address behind its scheme, whose slashes JSON may escape. Only a quoted one ends at a quote. */
const ADDRESS = /(?<="[\w+.-]{1,30}):\\?\/\\?\/[^\s"]+|:\\?\/\\?\/\S+/g;
/** The slashes, the login and the host. A password that is not encoded may contain a slash. */
const ORIGIN = /^(:\\?\/\\?\/)(?:[^/?#]*@|[^/?#:[]*:(?!\d+(?:[\\/?#]|$)).*@)?([^\\/?#&;]*)/;
/** Punctuation that belongs to the sentence around an address. */
const PUNCTUATION = /[)\]}>'"`.,;:]{0,8}$/;
/** Eddy's advice shows the form of an address with this host, as in `redis://:PASSWORD@HOST`. */
const PLACEHOLDER = /^HOST(:PORT)?$/;
/** Node and Deno quote a header's value if it has a line break, as a token from a file may. */
const HEADER_VALUE = /(?<=Headers\.\w{1,6}: |Invalid header value: )"[^"]*/g;

/**
 * Cuts each URL down to its origin, in linear time. Paths of files and of stack frames stay.
 *
 * @example
 * ```ts
 * withoutSecrets("POST https://bot:pw@example.com/in?key=1 failed"); // "POST https://example.com/… failed"
 * ```
 */
export function withoutSecrets(text: string): string {
  return text.replace(HEADER_VALUE, '"…').split("\n").map(withOrigins).join("\n");
}

function withOrigins(line: string): string {
  const isFrame = /^\s+at /.test(line);
  return line.replace(ADDRESS, (found: string, at: number) => {
    const address = found.replace(PUNCTUATION, (end) => (found.includes("[") && end[0] === "]" ? "]" : ""));
    const [origin = "", slashes = "", host = ""] = ORIGIN.exec(address) ?? [];
    if (origin === "" || PLACEHOLDER.test(host)) return found;
    const rest = address.slice(origin.length);
    const position = (isFrame && /:\d+:\d+$/.exec(rest)?.[0]) || "";
    const isCode = position !== "" || line.endsWith("file", at);
    const shown = isCode ? rest.replace(/[?#].*/, position) : rest.length > 1 ? "/…" : rest;
    return slashes + host + shown + found.slice(address.length);
  });
}
