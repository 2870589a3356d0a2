// needs: nothing
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";

test.each(["dashboard/main.js", "dashboard/style.css", "openapi.json"])(
  "%s is compressed for a browser",
  async (path) => {
    const jobs = createJobs({ broker: "memory:", queues: [queue("mails").handle(() => {})] });
    const route = jobs.dashboard({ token: "a-token-of-sixteen" });
    const get = (headers) => route(new Request(`http://localhost/${path}`, { headers }));
    const [plain, packed] = [await get({}), await get({ "Accept-Encoding": "gzip, br" })];
    expect(plain.headers.get("Content-Encoding")).toBeNull();
    expect(packed.headers.get("Content-Encoding")).toBe("gzip");
    const [text, bytes] = [await plain.bytes(), await packed.bytes()];
    expect(Bun.gunzipSync(bytes)).toEqual(text);
    expect(bytes.length).toBeLessThan(text.length / 2);
    await jobs.close();
  },
);

test.each(["", "dashboard", "dashboard/"])("a browser can read the page at /%s", async (path) => {
  const jobs = createJobs({ broker: "memory:", queues: [queue("mails").handle(() => {})] });
  await using server = Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    fetch: jobs.dashboard({ token: "a-token-of-sixteen" }),
  });
  const response = await fetch(`${server.url}${path}`, { headers: { "Accept-Encoding": "gzip" } });
  expect(await response.text()).toContain("main.js");
  await jobs.close();
});
