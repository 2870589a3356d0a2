/**
 * The guards of the HTTP app.
 *
 * @module
 */
import type { Mutant } from "./mutant.ts";

export const HTTP: readonly Mutant[] = [
  {
    name: "http-token-needed",
    loses: "without the right token nothing is served",
    file: "src/http/auth.ts",
    search: "if (readToken === undefined || !(await timingSafeEqual(readToken, given))) {",
    replace: 'if (given === "") {',
    tests: ["tests/surfaces/http/guard.test.ts"],
  },
  {
    name: "http-read-token-shows-no-data",
    loses: "callers with the read token see no bodies and results",
    file: "src/http/auth.ts",
    search: 'if (accessOf(c) === "read") throw',
    replace: 'if (accessOf(c) !== "read" && c.req.method === "PUT") throw',
    tests: ["tests/surfaces/http/access.test.ts"],
  },
  {
    name: "client-repeats-its-request",
    loses: "a call of the client adds its jobs once, also when a response was lost",
    file: "src/producer/producer.ts",
    search: "id: name ?? this.#requestIds.next()",
    replace: "id: this.#requestIds.next()",
    tests: ["tests/surfaces/http/limits.test.ts"],
  },
  {
    name: "http-no-foreign-pages",
    loses: "a web page cannot use an app without a token",
    file: "src/http/auth.ts",
    search: "if (origin !== undefined && hostOf(origin) !== host) {",
    replace: "if (origin !== undefined && !isLoopbackHost(new URL(origin).hostname)) {",
    tests: ["tests/surfaces/http/guard.test.ts"],
  },
  {
    name: "http-body-limit",
    loses: "a body above the limit is not read",
    file: "src/http/request.ts",
    search: "if (size > maxBytes) {",
    replace: "if (size > maxBytes * 1_000) {",
    tests: ["tests/surfaces/http/enqueue.test.ts", "tests/surfaces/http/tending.test.ts"],
  },
  {
    name: "http-named-lines",
    loses: "many jobs can be sent again after a lost response without duplicates",
    file: "src/producer/ndjson.ts",
    search: "id: ids === undefined ? undefined : lineId(ids, line)",
    replace: "id: undefined",
    tests: ["tests/surfaces/http/enqueue.test.ts"],
  },
  {
    name: "http-usable-token",
    loses: "a token that no header can carry is refused where it is set",
    file: "src/http/auth.ts",
    search: "isToken(token),",
    replace: "token.length > 0,",
    tests: ["tests/surfaces/http/usable_token.test.ts"],
  },
  {
    name: "http-unknown-header",
    loses: "a misspelt option is not ignored",
    file: "src/http/request.ts",
    search: "checked(JOB_HEADERS_AS_SENT, Object.fromEntries(all.filter((header) => !isOwn(header))))",
    replace: "Object.fromEntries(all) as EnqueueOptions & Record<string, never>",
    tests: ["tests/surfaces/http/known.test.ts"],
  },
  {
    name: "http-unknown-parameter",
    loses: "a misspelt parameter is not ignored",
    file: "src/http/request.ts",
    search: "if (name === undefined) return;",
    replace: "if (name !== c.req.method) return;",
    tests: ["tests/surfaces/http/known.test.ts"],
  },
  {
    name: "http-plain-names-told",
    loses: "a refusal does not repeat what is no name",
    file: "src/http/request.ts",
    search: 'isPlain(name) ? name : "…"',
    replace: "name",
    tests: ["tests/surfaces/http/known.test.ts"],
  },
  {
    name: "gateway-refused-commands",
    loses: "no request can block the connection that all requests share",
    file: "tools/gateway/gateway.ts",
    search: "commands.forEach(assertAllowed);",
    replace: "",
    tests: ["tests/surfaces/gateway/protocol.test.ts"],
  },
  {
    name: "http-token-flag",
    loses: "an app whose requireToken is left out is refused",
    file: "src/http/app.ts",
    search: "requireToken: flag,",
    replace: "requireToken: v.optional(flag, false),",
    tests: ["tests/surfaces/http/usable_token.test.ts"],
  },
];
