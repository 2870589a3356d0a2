// needs: nothing
import { expect, test } from "bun:test";
import { readAddress } from "../../../adapters/redis/tcp/address.ts";
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import { chooseBroker, describeBroker } from "../../../runtimes/brokers/spec.ts";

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
  [
    { url: "rediss://localhost", tls: { ca: "hush.pem" } },
    "tls.ca (a string) to use the Redis broker: expected a text in PEM",
  ],
  [{ url: "rediss://localhost", tls: { cas: "hush" } }, "cas"],
  [{ url: "redis://localhost?rejectUnauthorized=false" }, "rejectUnauthorized needs TLS"],
  [{ url: "rediss://localhost?rejectUnauthorized=hush" }, "Use rejectUnauthorized=false"],
  [{ url: "rediss://localhost", tls: { rejectUnauthorized: 0 } }, "expected true or false"],
  [{ url: "redis://localhost?onEvictions=hush" }, "Use onEvictions=ignore"],
  [{ url: "redis+shards://:hush@localhost" }, "Only +cluster or +sentinel"],
  [{ url: "redis+cluster://:hush@localhost,,localhost" }, "malformed URL"],
  [{ url: "redis+cluster://localhost,localhost:hush" }, "malformed URL"],
  [{ url: "redis+cluster://me:12,a/hush@localhost" }, "percent-encode"],
  [{ url: "redis+cluster://localhost/1" }, "only database 0"],
  [{ url: "redis+cluster://localhost?sentinelPassword=hush" }, "unknown parameter"],
  [{ url: "redis+cluster://localhost?ca=hush" }, "ca needs TLS"],
  [{ url: "redis+cluster://localhost", sources: { mail: { list: "{hush}{eddy}" } } }, "put {eddy} into"],
  [{ url: "redis+sentinel://localhost?sentinelPassword=hush" }, "Add ?name="],
  [{ url: "redis://:hush@localhost?prefix={a}" }, "expected 1 to 100 of"],
  [{ url: "redis://:hush@localhost?prefix=" }, "expected 1 to 100 of"],
  [{ url: "redis://:hush@localhost?prefix=a", prefix: "b" }, "another prefix than the option"],
  [{ url: "redis://localhost?source=mail:hush" }, "unknown parameter"],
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

test("sentinels have their own default port and login, and are shown without any login", () => {
  const url =
    "rediss+sentinel://me:hush,@1@localhost,[::1]:7/2?name=main&sentinelUsername=you&sentinelPassword=hush%2B";
  expect(readAddress(url, expect.unreachable)).toMatchObject({
    nodes: [
      { host: "localhost", port: 26379 },
      { host: "::1", port: 7 },
    ],
    isTls: true,
    username: "me",
    password: "hush,@1",
    database: 2,
    sentinel: { name: "main", username: "you", password: "hush+" },
  });
  const spec = chooseBroker(`${url}&source=mail:old`, {});
  expect(spec).toEqual({ kind: "redis-tcp", url, sources: { mail: { list: "old" } } });
  expect(describeBroker(spec)).toBe("rediss+sentinel://localhost,[::1]:7/2");
});

test("a URL for HTTP may give the prefix too", () => {
  expect(chooseBroker("http://localhost?prefix=a", { EDDY_BROKER_TOKEN: "t" })).toEqual({
    kind: "redis",
    url: "http://localhost",
    token: "t",
    prefix: "a",
  });
});
