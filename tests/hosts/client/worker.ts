/** A Worker that enqueues a job to the API whose address it gets, and responds with the job's state. */
import { createClient } from "../../../src/http/clients/client.ts";

export default {
  async fetch(request: Request): Promise<Response> {
    const url = new URL(request.url).searchParams.get("api") as string;
    const client = createClient({ url, token: "a-token" });
    const { id } = await client.enqueue("mail", { to: "ada" }, { priority: "high" });
    return new Response((await client.job("mail", id))?.state);
  },
};
