import { TAKEN_HEADER } from "../../kit/core.ts";
import { NEVER } from "./constants.ts";
import { OPEN_LEASES } from "./floors.ts";
import { headerName } from "./groups.ts";

/** A subquery for all jobs `j` of `_queue` with the id `_id`. */
export const SAME_ID = `(
    select j from eddy.with_id(_queue.n, _id) j
    union all
    -- A stored lease may have no hashes.
    select j from eddy.jobs j where id = _id and place = any (array(
      select unnest(places) from eddy.leases
      where ${OPEN_LEASES} and (id_hashes is null or hashtext(_id) = any (id_hashes))
    )) and state = 'held'
  ) same_id`;

const NEWER_JOBS = `${SAME_ID} where (j).state not in ('done', 'cancelled')
  or eddy.state_of(j, _now) = 'done' and (j).ended_at > _done_at`;

/** True for a job with `unique` that keeps out others. */
export const WAITS_AS_UNIQUE = "dedupe_ms < 0 and state in ('ready', 'delayed', 'line')";

const HOLDS_UNTIL_DONE = "dedupe_ms >= 0 and state not in ('dead', 'done')";
const KEEPS_OUT_UNIQUE = `${WAITS_AS_UNIQUE} and (not _latest or key <> _key)`;

/** The changes of version 11. */
export const ID_KEY_COLUMN = `
alter table eddy.seen add key text;
for _function in select oid from pg_proc where pronamespace = 'eddy'::regnamespace
  and proname in ('take_id', 'take_done_id', 'take_unique_id', 'free_id', 'cancel_job')
loop
  execute format('drop function %s', _function);
end loop;
`;

/** For this long, a transaction with an older snapshot fails instead of adding a second unique job. */
export const REMEMBER_UNIQUE_MS = 60_000;

/**
 * Ids that keep out other jobs. A row of the kind `job` in `seen` counts the jobs that hold an id until they
 * end. A job with `unique` holds its id just by waiting, so a claim changes no row that producers lock.
 */
export const IDS = `
-- Returns the jobs with this id. With the offset, the planner cannot choose an index of the whole queue.
-- Leaves out held jobs with generated ids: their leases list them, which saves a claim an index entry each.
create or replace function eddy.with_id(_queue int, _id text) returns setof eddy.jobs
language sql stable as $$
  select * from (
    select * from eddy.jobs where id = _id and (lease is null or dedupe_ms is not null) offset 0
  ) j where queue = _queue
$$;

-- True if the id is taken by a job whose key is not _key. It is stable, so it sees what its caller's statement
-- sees. Otherwise a holder that has just been cancelled would make a plain duplicate.
create or replace function eddy.has_other_key(_queue int, _id text, _key text, _now bigint) returns boolean
language plpgsql stable as $$
begin
  return _key is not null and (
    exists (select from eddy.with_id(_queue, _id) where key <> _key and (${HOLDS_UNTIL_DONE} or ${WAITS_AS_UNIQUE}))
    or (select n = 0 and until > _now and key <> _key from eddy.seen
      where queue = _queue and kind = 'job' and id = _id) is true);
end $$;

-- This and the next two functions take an id and return null. If the id is taken, they return has_other_key.
-- A duplicate locks nothing that the other job's ack needs.
create or replace function eddy.try_id(_queue int, _id text, _key text, _now bigint) returns boolean
language plpgsql as $$
declare _is_other boolean;
begin
  select eddy.has_other_key(_queue, _id, _key, _now) into _is_other
  where exists (select from eddy.with_id(_queue, _id) where ${WAITS_AS_UNIQUE});
  while _is_other is null loop
    insert into eddy.seen (queue, kind, id, until, n) values (_queue, 'job', _id, ${NEVER}, 1)
    on conflict do nothing;
    exit when found;
    select eddy.has_other_key(_queue, _id, _key, _now) into _is_other
    where (select until from eddy.seen where queue = _queue and kind = 'job' and id = _id) > _now;
    if not found then
      delete from eddy.seen where queue = _queue and kind = 'job' and id = _id and until - _now <= 0;
    end if;
  end loop;
  return _is_other;
end $$;

-- A job that is done is no obstacle, unless it has another key. A dead letter always is.
create or replace function eddy.try_done_id(_queue eddy.queues, _id text, _key text, _done_at bigint,
  _now bigint) returns boolean language plpgsql as $$
declare _is_other boolean;
begin
  select bool_or((j).key <> _key) is true or eddy.has_other_key(_queue.n, _id, _key, _now) into _is_other
  from ${NEWER_JOBS} having count(*) > 0;
  if found then return _is_other; end if;
  -- Asks again, because another caller's job may have begun and died since.
  delete from eddy.seen where queue = _queue.n and kind = 'job' and id = _id and n = 0
    and (key <> _key) is not true and not exists (select from ${NEWER_JOBS});
  return eddy.try_id(_queue.n, _id, _key, _now);
end $$;

-- For a job with "unique". With _latest, such jobs that wait are no obstacle, unless they have another key.
create or replace function eddy.try_unique_id(_queue int, _id text, _key text, _latest boolean, _now bigint)
returns boolean language plpgsql as $$
declare _is_other boolean;
begin
  select eddy.has_other_key(_queue, _id, _key, _now) into _is_other
  where (select until from eddy.seen where queue = _queue and kind = 'job' and id = _id and n = 0) > _now
    or exists (select from eddy.with_id(_queue, _id) where ${HOLDS_UNTIL_DONE} or ${KEEPS_OUT_UNIQUE});
  if found then return _is_other; end if;
  -- Producers of the same id wait for each other here.
  insert into eddy.seen (queue, kind, id, until) values (_queue, 'unique', _id, _now + ${REMEMBER_UNIQUE_MS})
  on conflict (queue, kind, id) do update set until = excluded.until;
  return (select eddy.has_other_key(_queue, _id, _key, _now)
    where exists (select from eddy.with_id(_queue, _id) where ${KEEPS_OUT_UNIQUE}));
end $$;

-- Returns a new job as withoutTakenId does. A group that was stored without "standIn" gets a random id.
create or replace function eddy.without_taken_id(_job jsonb) returns jsonb language sql as $$
  select _job - '{latest,records}'::text[] || coalesce(_job->'standIn', jsonb_build_object('id', gen_random_uuid(), 'dedupe', 0))
    || jsonb_build_object('at', 0, 'delay', 0, 'headers', concat(
      '{"', ${headerName(TAKEN_HEADER)}, '":', _job->'id', coalesce(',' || substr(_job->>'headers', 2), '}')))
$$;

-- Lets a dead letter hold its id again, unless an open transaction has taken the id.
create or replace function eddy.retake_id(_job eddy.jobs) returns void
language plpgsql set lock_timeout = '200ms' as $$
begin
  insert into eddy.seen as s (queue, kind, id, until, n) values (_job.queue, 'job', _job.id, ${NEVER}, 1)
  on conflict (queue, kind, id) do update set until = ${NEVER}, n = s.n + 1;
exception when lock_not_available then
  update eddy.jobs set dedupe_ms = null where place = _job.place;
end $$;

-- Counts one job less. After the last one, the id stays taken for that job's key until the given time.
create or replace function eddy.release_id(_job eddy.jobs, _until bigint) returns void
language plpgsql as $$
begin
  update eddy.seen set n = n - 1, until = case when n > 1 then until else _until end, key = _job.key
  where queue = _job.queue and kind = 'job' and id = _job.id;
end $$;

-- Frees the id of a job that leaves the queue, without a window.
create or replace function eddy.forget_id(_job eddy.jobs) returns void language plpgsql as $$
begin
  if _job.state = 'dead' then
    delete from eddy.seen where ctid = (select ctid from eddy.seen
      where queue = _job.queue and kind = 'job' and id = _job.id and n = 0 for update skip locked);
  elsif _job.dedupe_ms >= 0 then
    perform eddy.release_id(_job, 0);
  end if;
end $$;
`;
