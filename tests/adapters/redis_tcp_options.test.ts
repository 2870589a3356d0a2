// needs: nothing
import { expect, test } from "bun:test";
import { readAddress } from "../../adapters/redis/tcp/address.ts";
import { RedisTcpBroker } from "../../adapters/redis/tcp/mod.ts";
import { chooseBroker, describeBroker } from "../../runtimes/broker_spec.ts";

test.each([
  [{}, "url"],
  [{ url: "https://hush@localhost" }, "not a redis://"],
  [{ url: "redis://:hush%@localhost" }, "percent-encode"],
  [{ url: "redis://me:12/hush@localhost" }, "percent-encode"],
  [{ url: "redis://me:12#hush@localhost" }, "percent-encode"],
  [{ url: "redis://me:12?hush@localhost" }, "unknown parameter"],
  [{ url: "redis://localhost?ca=hush" }, "ca needs TLS"],
  [{ url: "redis://localhost", tls: {} }, "does not begin with rediss://"],
  [{ url: "rediss://localhost?key=hush" }, "key cannot be read (ENOENT)"],
  [{ url: "rediss://localhost", tls: { ca: "hush.pem" } }, "ca is not in PEM format"],
  [{ url: "rediss://localhost", tls: { cas: "hush" } }, "cas"],
  [{ url: "redis://localhost?rejectUnauthorized=false" }, "rejectUnauthorized needs TLS"],
  [{ url: "rediss://localhost?rejectUnauthorized=hush" }, "Use rejectUnauthorized=false"],
  [{ url: "rediss://localhost", tls: { rejectUnauthorized: 0 } }, "neither true nor false"],
  [{ url: "redis://localhost?onEvictions=hush" }, "Use onEvictions=ignore"],
  [{ url: "redis://localhost", token: "hush" }, "token"],
])("%j is refused without its secret", (options, message) => {
  const create = () => new RedisTcpBroker(options as never);
  expect(create).toThrow(message);
  expect(create).not.toThrow("hush");
});

test("an IPv6 host, with the default port and database", () => {
  expect(readAddress("redis://[::1]/", expect.unreachable)).toMatchObject({
    host: "::1",
    port: 6379,
    database: 0,
  });
});

test("a command's URL may name sources, and is shown without its login", () => {
  const url = "rediss://me:hush@localhost:6380/2?ca=ca.pem";
  const spec = chooseBroker(`${url}&source=mail:old`, {});
  expect(spec).toEqual({ kind: "redis-tcp", url, sources: { mail: { list: "old" } } });
  expect(describeBroker(spec)).toBe("rediss://localhost:6380/2");
});
