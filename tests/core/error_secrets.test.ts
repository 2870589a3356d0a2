/** An error's text keeps only the origin of each URL. */
import { expect, test } from "bun:test";
import { withoutSecrets } from "../../src/error_secrets.ts";

test.each([
  ["POST https://a.test/hooks/SECRET failed", "POST https://a.test/… failed"],
  ["https://a.test?key=SECRET https://b.test:8443#SECRET", "https://a.test/… https://b.test:8443/…"],
  ["credentials: http://bot:SECRET@host/in", "credentials: http://host/…"],
  ["https://SECRET@a.test.", "https://a.test."],
  ["https://a.test/@ada/SECRET", "https://a.test/…"],
  ["https://a.test:8443/SECRET?to=ada@b.test", "https://a.test:8443/…"],
  ["redis://:SE@CRET@a.test:6379", "redis://a.test:6379"],
  ["postgres://app:SE/CR#ET@a.test/shop", "postgres://a.test/…"],
  ["postgres:///shop?password=SECRET", "postgres:///…"],
  ["jdbc:sqlserver://a.test;password=SECRET", "jdbc:sqlserver://a.test/…"],
  ["nats://u:SECRET@a.test,nats://u:SECRET@b.test", "nats://a.test,nats:/…"],
  ["for url (http://[::1]:80/?key=(SECRET)x): refused", "for url (http://[::1]:80/…): refused"],
  ['https://a.test/?q={"key":"SECRET"}x failed', "https://a.test/… failed"],
  ['{"url":"https://a.test/SECRET","code":5}', '{"url":"https://a.test/…","code":5}'],
  ['{"url":"https:\\/\\/a.test\\/SECRET"}', '{"url":"https:\\/\\/a.test/…"}'],
  ["Refused\n    at https://a.test/SECRET", "Refused\n    at https://a.test/…"],
  ["https://a.test/SECRET:1:2", "https://a.test/…"],
  ["    at f (https://SECRET@a.test/mod.ts?key=SECRET:1:2)", "    at f (https://a.test/mod.ts:1:2)"],
  [
    'Headers.append: "Bearer SEC\nRET" is an invalid header value.',
    'Headers.append: "…" is an invalid header value.',
  ],
  ['Invalid header value: "Bearer SEC\nRET"', 'Invalid header value: "…"'],
])("%j becomes %j, also when it is cut again", (text, shown) => {
  expect(withoutSecrets(text)).toBe(shown);
  expect(withoutSecrets(shown)).toBe(shown);
});

test.each([
  "    at send (https://jsr.io/@std/http/1.0.0/mod.ts:12:3)",
  "    at async file:///app/node_modules/@a/b/mod.js:12:3",
  'Module not found "file:///app/jobs.ts".',
  "Cannot reach wss://a.test:4222/, or http://[::1]",
  "Begin the URL with redis+cluster://, or write redis+sentinel://HOST:PORT?name=PRIMARY",
  "Write redis://USER:PASSWORD@HOST:PORT/0, and see node_modules/eddy/docs/reference/brokers.md",
])("%j stays", (text) => {
  expect(withoutSecrets(text)).toBe(text);
});

// In quadratic time, each of these would take many minutes.
test.each(["a", "://", "://a:", '"a://', "@", ":1", ")", " ", "x://a ", "Headers.set: "])(
  "a megabyte of %j is read",
  (part) => {
    const text = `    at ${part.repeat(500_000 / part.length)} https://${part.repeat(500_000 / part.length)}x`;
    expect(withoutSecrets(`${text} https://a.test/SECRET`)).toEndWith(" https://a.test/…");
  },
);
