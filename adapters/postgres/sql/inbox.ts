import { PLANS } from "./constants.ts";
import { newInLine } from "./floors.ts";
import { WAITS_AS_UNIQUE } from "./ids.ts";

/** The most rows of each kind that one request takes on. The largest claim needs no more. */
const MAX_ROWS = 1_000;
/** How long a parked job waits between two tries, in milliseconds. */
const RETRY_MS = 1_000;
/** A request stops trying parked jobs after this many were still blocked. */
const MAX_FAILURES = 10;

/** True if jobs with a key wait to be called. */
export const HAS_NEW_KEYS = `exists (select from generate_series(0, 2) l, lateral (${newInLine("l", 1)}) k)`;

const HAS_MAIL = "exists (select from eddy.inbox where queue = _queue.name and due_at <= _now)";

/**
 * A producer's transaction may stay open for long, so workers never wait for one:
 *
 * - An enqueue changes no existing job or queue. It leaves such work in `new_in_line` and `inbox`, and the
 *   first request after its commit does it.
 * - A worker that cannot add a job, because a transaction is taking its id or creating its queue, parks the
 *   job in `inbox`.
 */
export const INBOX = `
-- Returns a queue that is up to date. Locks it if its jobs have rules or keys.
create or replace function eddy.queue(_name text) returns eddy.queues language plpgsql as $$
declare
  _queue eddy.queues;
  _now bigint := eddy.clock();
begin
  select * into strict _queue from eddy.queues where name = _name;
  if not _queue.is_serial then
    if not (${HAS_MAIL} or exists (select from eddy.new_in_line where queue = _queue.n))
    then return _queue; end if;
    -- Waits for another request that is replacing jobs, so that this one does not claim them.
    perform from eddy.inbox where queue = _name and due_at <= _now order by due_at, n limit 1 for update;
  end if;
  return eddy.catch_up(_queue, _now);
end $$;

-- The same for requests that only read. They wait for no lock, and take it only if the queue is behind.
create or replace function eddy.queue_to_read(_name text) returns eddy.queues language plpgsql as $$
declare
  _queue eddy.queues;
  _now bigint := eddy.clock();
begin
  select * into strict _queue from eddy.queues where name = _name;
  if ${HAS_MAIL} or ${HAS_NEW_KEYS} then
    perform from eddy.queues where n = _queue.n for no key update skip locked;
    if found then return eddy.catch_up(_queue, _now); end if;
  end if;
  return _queue;
end $$;

-- Does the work that enqueues left. Locks the queue if its jobs have rules or keys, and returns it.
create or replace function eddy.catch_up(_queue eddy.queues, _now bigint) returns eddy.queues
language plpgsql ${PLANS} as $$
declare _key text;
begin
  if _queue.is_serial then select * into _queue from eddy.queues where n = _queue.n for no key update; end if;
  if not _queue.is_serial then
    if exists (select from eddy.new_in_line where queue = _queue.n) then
      update eddy.queues set is_serial = true where n = _queue.n returning * into _queue;
    end if;
  end if;
  if ${HAS_MAIL} then
    perform eddy.add_parked(_queue, _now);
    perform eddy.replace_older(_queue, _now);
  end if;
  if not _queue.is_serial then return _queue; end if;
  for _key in with called as (
    delete from eddy.new_in_line where ctid = any (array(
      select k.ctid from generate_series(0, 2) l, lateral (${newInLine("l", MAX_ROWS)}) k
    )) returning key
  ) select distinct key from called loop
    perform eddy.call_next(_queue, _key, _now, true);
  end loop;
  return _queue;
end $$;

-- Deletes the waiting jobs that newer ones with "latest" have replaced. Also see eddy.note_reused.
create or replace function eddy.replace_older(_queue eddy.queues, _now bigint) returns void
language plpgsql as $$
declare
  _note record;
  _job eddy.jobs;
  _older bigint[];
begin
  for _note in select ctid, n, replaces from eddy.inbox
    where queue = _queue.name and due_at <= _now and replaces is not null
    order by due_at, n limit ${MAX_ROWS} for update skip locked
  loop
    if left(_note.replaces, 1) = '|' then
      perform eddy.forget_done(_queue.n, substr(_note.replaces, 2), _note.n);
    end if;
    _older := array(select place from eddy.with_id(_queue.n, _note.replaces)
      where ${WAITS_AS_UNIQUE} and coalesce(first_place, 0) < _note.n
        -- Another key's job may have returned to the queue since the enqueue.
        and (key <> (select key from eddy.with_id(_queue.n, _note.replaces) where first_place = _note.n))
          is not true);
    for _job in delete from eddy.jobs where place = any (array(
      select place from eddy.jobs where place = any (_older) and ${WAITS_AS_UNIQUE} for update skip locked
    )) returning * loop
      if _job.state = 'delayed' then perform eddy.count_delayed(_queue.n, -1); end if;
      perform eddy.deleted(_queue, _job, _now);
      perform eddy.notify_family(_job);
      _older := array_remove(_older, _job.place);
    end loop;
    -- Otherwise another request is changing one of them, and the next one tries again.
    if _older = '{}' then delete from eddy.inbox where ctid = _note.ctid; end if;
  end loop;
end $$;

-- Stores a job that a later request adds.
create or replace function eddy.park(_name text, _job jsonb, _bodies bytea, _now bigint, _due_at bigint)
returns void language plpgsql as $$
begin
  insert into eddy.inbox (n, due_at, parked_at, queue, job, body)
  values (nextval('eddy.places'), _due_at, _now, _name, _job || '{"at": 0, "start": 0}',
    substr(_bodies, (_job->>'start')::int + 1, (_job->>'size')::int));
  perform pg_notify('eddy_wake', _name || ' ');
end $$;

-- Adds a job, and notes a plain duplicate for the reply of eddy.exchange.
-- Returns false instead of waiting for a lock for longer than _ms.
create or replace function eddy.try_add(_name text, _job jsonb, _bodies bytea, _now bigint, _ms int)
returns boolean language plpgsql set lock_timeout = 0 as $$
begin
  perform set_config('lock_timeout', _ms::text, true);
  if eddy.add_follow_ups(eddy.queue_to_fill(_name), jsonb_build_array(_job), _bodies, _now) = '{0}' then
    perform set_config('eddy.duplicates',
      concat(current_setting('eddy.duplicates', true), _name, '|', _job->>'id', ' '), true);
  end if;
  return true;
exception when lock_not_available then
  return false;
end $$;

-- Adds a job for a worker. Parks it if it is blocked, or if an earlier job of its key is.
create or replace function eddy.add_or_park(_name text, _job jsonb, _bodies bytea, _now bigint) returns void
language plpgsql as $$
declare
  _queue eddy.queues;
  _parked int;
  _behind bigint;
begin
  select * into _queue from eddy.queues where name = _name;
  select count(*), max(due_at) filter (where job->'key' = _job->'key') into _parked, _behind
  from eddy.inbox where queue = _name and due_at > 0;
  if _behind is not null then perform eddy.park(_name, _job, _bodies, _now, _behind);
  elsif _queue.n is not null and _job->>'dedupe' is null then
    perform eddy.add(_queue, jsonb_build_array(_job), _bodies, _now);
  -- Another worker's lock is gone soon. After one job was parked, the lock is probably a transaction's.
  elsif not eddy.try_add(_name, _job, _bodies, _now, case when _parked = 0 then 50 else 1 end) then
    perform eddy.park(_name, _job, _bodies, _now, _now + ${RETRY_MS});
  end if;
end $$;

-- Tries to add the parked jobs that are due.
create or replace function eddy.add_parked(_queue eddy.queues, _now bigint) returns void
language plpgsql as $$
declare
  _parked eddy.inbox;
  _failures int := 0;
begin
  for _ in 1..${MAX_ROWS} loop
    select * into _parked from eddy.inbox where queue = _queue.name and due_at <= _now and job is not null
    order by due_at, n limit 1 for update skip locked;
    exit when not found or _failures = ${MAX_FAILURES};
    if eddy.try_add(_queue.name, _parked.job, _parked.body, _parked.parked_at, 1) then
      delete from eddy.inbox where (queue, due_at, n) = (_parked.queue, _parked.due_at, _parked.n);
    else
      _failures := _failures + 1;
      update eddy.inbox set due_at = _now + ${RETRY_MS}
      where queue = _queue.name and (n = _parked.n or job->'key' = _parked.job->'key');
    end if;
  end loop;
end $$;
`;
