/**
 * The chat of the template `workers-chat`, on Node. Prints its address.
 *
 * @module
 */

import { createJobs, type HandledQueue } from "../../../runtimes/app/mod.ts";
import { serveHttp } from "../../../runtimes/node/http_server.ts";
import { chatResponse } from "../../../src/integrations/ai/mod.ts";
import { beginChat, refuseStranger } from "../../../templates/workers-chat/visitor.ts";

export async function serve(chats: HandledQueue): Promise<void> {
  const jobs = createJobs({ queues: [chats], log: () => {} });
  await jobs.start();
  const { url } = await serveHttp({ host: "127.0.0.1", port: 0 }, async (request) => {
    const id = new URL(request.url).pathname.slice("/chats/".length);
    if (id === "new") return beginChat(request);
    return (
      (await refuseStranger(request, id)) ?? chatResponse(jobs, chats, id, request, { allowEdits: true })
    );
  });
  console.log(url);
}
