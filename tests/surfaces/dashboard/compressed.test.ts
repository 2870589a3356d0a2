// needs: nothing
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { IMPORT_EDDY, scratch, startEddy } from "../cli/process.ts";

const LARGE_FILES = ["dashboard/main.js", "dashboard/style.css", "openapi.json"];
const headers = { "Accept-Encoding": "gzip, br" };

test("a worker's own server compresses the large files for a browser", async () => {
  await using folder = await scratch({
    "worker.ts": `${IMPORT_EDDY}
      export const jobs = createJobs({ queues: [queue("mails").handle(() => {})] });`,
  });
  await using worker = startEddy(["worker", "--http", "0"], {
    cwd: folder.path,
    env: { EDDY_TOKEN: "a-token-of-sixteen" },
  });
  const [url] = await worker.outputs(/http:\/\/127\.0\.0\.1:\d+/);
  await worker.outputs(/Ready/);
  for (const path of LARGE_FILES) {
    const get = (headers) => fetch(`${url}/${path}`, { headers, decompress: false });
    const [plain, packed] = [await get({ "Accept-Encoding": "identity" }), await get(headers)];
    expect(plain.headers.get("Content-Encoding")).toBeNull();
    expect(packed.headers.get("Content-Encoding")).toBe("gzip");
    const [text, bytes] = [await plain.bytes(), await packed.bytes()];
    expect(Bun.gunzipSync(bytes)).toEqual(text);
    expect(bytes.length).toBeLessThan(text.length / 2);
  }
});

test.each(LARGE_FILES)("%s is readable if the app's server drops Content-Encoding", async (path) => {
  const jobs = createJobs({ broker: "memory:", queues: [queue("mails").handle(() => {})] });
  const route = jobs.dashboard({ token: "a-token-of-sixteen" });
  const get = (headers) => route(new Request(`http://localhost/${path}`, { headers }));
  const [plain, forBrowser] = [await get({}), await get(headers)];
  expect([forBrowser.status, forBrowser.headers.get("Content-Encoding")]).toEqual([200, null]);
  expect(await forBrowser.text()).toBe(await plain.text());
  await jobs.close();
});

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
