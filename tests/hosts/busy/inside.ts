/** The side of `deploy.ts` that runs inside an app. */
import { queue } from "eddy/app";

export const settings = JSON.parse(process.env.SETTINGS);

/** Calls the service with the global `fetch`, and reads the answer. */
export async function callService(queue, { name, ...asked }, signal) {
  const url = `${settings.service}/${queue}/${name}?${new URLSearchParams(asked)}`;
  await (await fetch(url, { method: "POST", signal })).text();
}

/** The options of `createJobs`. Failures are printed, which takes no connection. */
export const options = {
  ...settings.options,
  onError: (error, { kind, queue }) => console.log(`FAILURE ${kind} of ${queue}: ${error}`),
  on({ type, queue, attempt }) {
    if (type === "started" && attempt > 1) console.log(`FAILURE attempt ${attempt} in ${queue}`);
  },
};

/** Returns a Worker whose one route calls a method of `jobs`. */
export function workerOf(jobs) {
  return {
    async fetch(request) {
      const [method, name, ...args] = await request.json();
      return Response.json((await jobs[method](queue(name), ...args)) ?? null);
    },
    scheduled: jobs.scheduled,
  };
}
