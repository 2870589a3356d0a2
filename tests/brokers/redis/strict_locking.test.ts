/** With Upstash's "Lua Strict Key Locking", a script reaches only the hash tags of the keys that it declares. */
import { expect, test } from "bun:test";
import { createJobs, jobFor, queue } from "../../../runtimes/app/mod.ts";
import { examine } from "../../core/producer/doctor/examine.ts";
import { withChangedScripts } from "../../support/changed_scripts.ts";
import { redisForEachTest } from "../../support/redis_fixture.ts";

const redis = redisForEachTest();

const STRICT = `
local redis = (function(real)
  local function try(command, ...)
    local tag = command ~= 'PUBLISH' and string.match((...) or '', '{.-}')
    if not tag or string.find(table.concat(KEYS), tag, 1, true) then return real.pcall(command, ...) end
    return {err = 'ERR Dynamic keys are not allowed in Lua scripts. Key was: ' .. (...)}
  end
  return {pcall = try, call = function(...)
    local answer = try(...)
    if type(answer) == 'table' and answer.err then error(answer.err, 0) end
    return answer
  end}
end)(redis) `;
const broker = () => withChangedScripts(redis, (script) => STRICT + script);

test("the doctor names the setting", async () => {
  expect((await examine(broker(), { maxMs: 0 })).filter(({ status }) => status === "failed")).toMatchObject([
    { check: "other-queues", fix: expect.stringContaining("Lua Strict Key Locking") },
  ]);
});

const other = queue("other").handle(() => {});
const fail = () => Promise.reject(new Error("no"));

test.each([
  ["job.enqueue", queue("first").handle((job) => job.enqueue(other, 1)), {}],
  ["run.invoke", queue("first").workflow((run) => run.invoke("child", other, 1)), {}],
  ["onFailure", queue("first").handle(fail, { maxAttempts: 1, onFailure: other }), {}],
  ["whenDone", queue("first").handle(() => {}), { whenDone: jobFor(other, 1) }],
])("a dead letter of %s is reported", async (_, first, group) => {
  const [logged, reported] = [[], []];
  const jobs = createJobs({
    queues: [first, other],
    broker,
    log: (_level, message) => logged.push(message),
    onError: (error, where) => error.message.includes("Lua Strict Key Locking") && reported.push(where),
  });
  const [{ id }] = await jobs.enqueueMany(first, [{ body: 1 }], group);
  await jobs.drain();
  const found = await jobs.find(first, id);
  await jobs.close();
  expect(found.state).toBe("dead");
  expect(reported).toMatchObject([{ kind: "job", queue: "first", id, isFinal: true }]);
  expect(logged.join()).toContain("Lua Strict Key Locking");
});
