/** The same app on a runtime whose invocations share the folder `/tmp`. */
// biome-ignore assist/source/organizeImports: the files must be replaced before Eddy loads
import { files } from "./shared_files.ts";
import app from "./nats_url_worker.ts";

export default {
  fetch: async (request: Request): Promise<Response> =>
    request.url.endsWith("/files") ? Response.json([...files.keys()]) : await app.fetch(request),
};
