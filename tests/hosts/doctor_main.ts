/** Asks an app for the doctor's first report, in a request as Vercel makes it. Prints the host's findings. */
import { AsyncLocalStorage } from "node:async_hooks";
import { createJobs } from "../../runtimes/app/mod.ts";
import type { DoctorReport } from "../../src/doctor/doctor.ts";

const requests = new AsyncLocalStorage<object>();
Reflect.set(globalThis, Symbol.for("@vercel/request-context"), { get: () => requests.getStore() });

const jobs = createJobs({ broker: "memory:" });
const headers = { authorization: "Bearer secret", "eddy-progress": "true" };
const response = await requests.run({ headers: { "x-vercel-oidc-token": "token" } }, () =>
  jobs.dashboard({ token: "secret" })(new Request("http://localhost/v1/doctor", { method: "POST", headers })),
);
const { findings }: DoctorReport = await response.json();
await jobs.close();
console.log(JSON.stringify(findings.filter(({ check }) => check !== "round-trip" && check !== "clean-up")));
