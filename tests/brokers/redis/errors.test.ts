// needs: nothing
/** Errors say what to do, and contain nothing that was sent. */
import { expect, test } from "bun:test";
import {
  connectionFailure,
  errorReply,
  harmlessPartOf,
  RequestFailure,
} from "../../../adapters/redis/connection/errors.ts";
import { BrokerRefusedError } from "../../../src/errors.ts";

const HOST = "https://host";
const replied = (text: string) => errorReply("claim", text).during("claim", HOST);

test("an error reply is repeated only as far as it cannot quote the command", () => {
  for (const text of [
    "ERR unknown command 'SECRET', with args beginning with: 'SECRET'",
    "SECRET",
    "secret SECRET",
    "ERR Error running script: @user_script:12: SECRET",
    "OOM command not allowed when used memory > 'maxmemory'. SECRET",
    "HTTP 500 SECRET",
  ]) {
    const error = replied(text);
    expect(Bun.inspect(error)).not.toContain("SECRET");
    expect(error.cause).toBeUndefined();
  }
  expect(harmlessPartOf("ERR max daily request limit exceeded. Limit: 10000, Usage: 10000.")).toBe(
    "ERR max daily request limit exceeded",
  );
  expect(harmlessPartOf("ERR x @user_script:12: y")).toBe("ERR, line 12 of the script");
  expect(harmlessPartOf("HTTP 503")).toBe("HTTP 503");
});

test("of an error thrown by fetch, only the code is repeated", () => {
  const thrown = Object.assign(new Error("SECRET"), { code: "ECONNRESET", path: "SECRET" });
  const error = connectionFailure(thrown).during("claim", HOST);
  expect(error.message).toBe(
    "Cannot claim: https://host cannot be reached, or closed the connection (ECONNRESET)",
  );
  expect(Bun.inspect(error)).not.toContain("SECRET");
  expect(connectionFailure(new Error("SECRET"), 5).message).toBe("did not answer within 5 ms");
  const known = new RequestFailure("already explained");
  expect(connectionFailure(known, 5)).toBe(known);
});

test("a refused token is final, and the message names the option", () => {
  for (const text of ["WRONGPASS invalid or missing auth token", "Unauthorized"]) {
    const error = replied(text);
    expect(error).toBeInstanceOf(BrokerRefusedError);
    expect(error.message).toContain("option token");
  }
  expect(replied("NOPERM no rights")).toBeInstanceOf(BrokerRefusedError);
  // This error is about the login of a proxy, not about the token.
  expect(replied("NOAUTH Authentication required.")).toBeInstanceOf(BrokerRefusedError);
  expect(replied("NOAUTH Authentication required.").message).toContain("asks for a password");
  expect(replied("ERR other")).not.toBeInstanceOf(BrokerRefusedError);
});

test("only an error reply that precedes any change is marked as unchanged", () => {
  for (const text of [
    "OOM command not allowed when used memory > 'maxmemory'. script: 12, on @user_script:3.",
    "READONLY You can't write against a read only replica.",
    "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk.",
    "LOADING Redis is loading the dataset in memory",
    "BUSY Redis is busy running a script.",
    "CLUSTERDOWN The cluster is down",
    "ERR max request size exceeded. Limit: 10 bytes",
    "ERR Cannot reach Redis at 127.0.0.1:6379",
    "ERR Redis refuses the connection: WRONGPASS invalid username-password pair",
  ]) {
    expect([text, replied(text).unchanged]).toEqual([text, true]);
  }
  for (const text of [
    "ERR Lost the connection to Redis at 127.0.0.1:6379",
    "ERR Redis did not answer within 5 ms",
    "ERR x @user_script:12: y",
    "HTTP 502",
    "",
  ]) {
    expect([text, replied(text).unchanged]).toEqual([text, false]);
  }
});

test("Cloudflare's limit on requests is named, and Redis is not blamed", () => {
  const error = connectionFailure(new Error("Too many subrequests. SECRET")).during("claim", HOST);
  expect(error.message).toContain("Too many subrequests");
  expect(error.message).not.toMatch(/cannot be reached|SECRET/);
  expect(error.unchanged).toBe(true);
});

test.each(["DB capacity quota exceeded", "max single record size exceeded"])("%s is named", (quota) => {
  for (const text of [`ERR ${quota}. SECRET`, `ERR Error running script: SECRET: ERR ${quota}`]) {
    expect(replied(text).message).toContain(`has reached a quota (${quota}); `);
    expect(replied(text).message).not.toContain("SECRET");
    expect(replied(text)).not.toBeInstanceOf(BrokerRefusedError);
  }
});

test.each([
  ["MISCONF Errors writing to the AOF file: No space left on device", "No space left on device"],
  ["MISCONF Errors writing to the AOF file: Input/output error", "cannot write to its disk"],
  [
    "MISCONF Redis is configured to save RDB snapshots, but it's currently unable",
    "cannot write to its disk",
  ],
  ["ERR This database has been suspended for exceeding the defined budget limit.", "raise the budget"],
  ["ERR Your database has been temporarily rate-limited, please contact support", "temporarily rate-limited"],
])("the reason is kept of %s", (reply, reason) => {
  for (const text of [`${reply} SECRET`, `ERR Error running script: SECRET: -${reply}`]) {
    expect(replied(text).message).toContain(reason);
    expect(replied(text).message).not.toContain("SECRET");
    expect(replied(text)).not.toBeInstanceOf(BrokerRefusedError);
  }
});
