/** Debian's nginx as a reverse proxy, with nothing but `proxy_pass` unless a test adds more. */
import { RunningCommand, scratch } from "../surfaces/cli/process.ts";
import { freePort } from "./kept_server.ts";
import { program } from "./programs/program.ts";
import { until } from "./until.ts";

/** @param login `USER:PASSWORD`, to ask for Basic auth. */
export async function startNginx(upstream: string, login?: string) {
  const port = await freePort();
  const folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (name) => `${name}_temp_path ${name};`,
  );
  const folder = await scratch({
    users: login?.replace(":", ":{PLAIN}") ?? "",
    "nginx.conf": `daemon off; master_process off; pid nginx.pid; events {}
      http {
        access_log off; ${folders.join(" ")}
        server {
          listen 127.0.0.1:${port};
          ${login ? "auth_basic staging; auth_basic_user_file users;" : ""}
          location / { proxy_pass ${upstream}; }
        }
      }`,
  });
  const nginx = new RunningCommand(
    [program("nginx"), "-p", folder.path, "-c", "nginx.conf", "-e", "error.log"],
    {},
  );
  // It writes that file once it listens.
  await until("nginx listens", () => Bun.file(folder.file("nginx.pid")).exists());
  return {
    url: `http://127.0.0.1:${port}`,
    async [Symbol.asyncDispose]() {
      await nginx[Symbol.asyncDispose]();
      await folder[Symbol.asyncDispose]();
    },
  };
}
