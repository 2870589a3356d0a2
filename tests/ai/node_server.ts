/**
 * The chat of the template `workers-chat`, on Node. Prints its address.
 *
 * @module
 */

import { createJobs, type HandledQueue } from "../../runtimes/app/mod.ts";
import { serveHttp } from "../../runtimes/node/mod.ts";
import { chatResponse } from "../../src/integrations/ai/mod.ts";

export async function serve(chats: HandledQueue): Promise<void> {
  const jobs = createJobs({ queues: [chats], log: () => {} });
  await jobs.start();
  const { url } = await serveHttp({ host: "127.0.0.1", port: 0 }, (request) =>
    chatResponse(jobs, chats, new URL(request.url).pathname.slice("/chats/".length), request),
  );
  console.log(url);
}
