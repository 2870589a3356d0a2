/** The app of a case, on any runtime. */
const ACTIONS = {
  ends() {},
  takesLong: () => new Promise((end) => setTimeout(end, 300)),
  hangs: () => new Promise(() => {}),
  lacksSecret: () => Promise.reject(new Error("The API key is wrong")),
  findsPagerDown: () => Promise.reject(new Error("The pager is down")),
};

export function appOf({ createJobs, every, queue }, { queues, ...options }) {
  const schedules = queues.flatMap((one) =>
    one.every ? every("tick", one.every, queue(one.name), "ends") : [],
  );
  return createJobs({
    queues: queues.map(({ name, options }) => queue(name).handle(({ body }) => ACTIONS[body](), options)),
    ...(schedules.length > 0 && { schedules }),
    grace: 0,
    log() {},
    ...options,
  });
}
