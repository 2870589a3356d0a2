/**
 * Reports the changes of jobs that somebody waits for. Other jobs send no notification.
 *
 * A watch is a row of `seen` of the kind `watch e`. One that also wants saves and retries has a second row, of the
 * kind `watch s`. Their id is the hash of the job's id, because leases list those.
 *
 * A report is ` QUEUE HASH e` for an end, and otherwise ` QUEUE HASH s`. Workers ignore it, because it begins
 * with an empty name.
 *
 * @module
 */
import { PLANS } from "./constants.ts";

/** Returns a condition that is true if a job of a queue is watched. Both parameters are SQL. */
export function hasWatches(queue: string, onlySaves: string): string {
  return `exists (select from eddy.seen
    where queue = ${queue} and kind = case when ${onlySaves} then 'watch s' else 'watch e' end)`;
}

export const WATCHES = `
-- Returns the hash by which reports name the job, and whether the job may have ended.
create or replace function eddy.watch_job(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _now bigint := eddy.clock();
  _until bigint := _now + (_args->>'forMs')::bigint;
  _queue eddy.queues;
  _hash text := hashtext(_args->>'id');
  _job eddy.jobs;
begin
  select * into strict _queue from eddy.queues where name = _name;
  perform set_config('synchronous_commit', 'off', true);
  insert into eddy.seen as s (queue, kind, id, until)
  select _queue.n, kind, _hash, _until from unnest('{watch e,watch s}'::text[]) kind
  where kind = 'watch e' or _args->'endsOnly' = 'false'
  on conflict (queue, kind, id) do update set until = greatest(s.until, _until);
  _job := eddy.find_job(_queue, _args->>'id', '{held,ready,delayed}', _now);
  if _job.lease is not null then
    -- A verdict in flight cannot see the watch. This waits for it, so the caller's next find sees the verdict.
    perform from eddy.leases where queue = _queue.n and n = _job.lease and is_open for key share;
    select id into _job.id from eddy.jobs where place = _job.place and state = 'held';
  end if;
  reply := json_build_object('hash', _hash, 'hasEnded', _job.id is null);
end $$;

create or replace function eddy.report(_queue int, _hash int, _kind text) returns void
language plpgsql as $$
begin
  perform pg_notify('eddy_wake', concat_ws(' ', '', (select name from eddy.queues where queues.n = _queue), id, _kind))
  from eddy.seen where queue = _queue and kind = 'watch ' || _kind and id = _hash::text and until > eddy.clock();
end $$;

-- Reports the jobs that a lease holds, or held, in these places.
create or replace function eddy.report_held(_queue int, _lease text, _places bigint[], _kind text)
returns void language plpgsql as $$
begin
  perform eddy.report(_queue, j.hash, _kind)
  from eddy.leases l, unnest(l.places, l.id_hashes) j (place, hash)
  where l.queue = _queue and l.id = _lease and j.place = any (_places)
    and (select true from eddy.seen where queue = _queue and kind = 'watch ' || _kind and id = j.hash::text);
end $$;
`;
