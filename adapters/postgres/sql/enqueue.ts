import { COMMIT_DURABLY, PLANS } from "./constants.ts";
import { ADDING_LOCK } from "./floors.ts";

/** How long an enqueue waits for a lock while other callers depend on it, in milliseconds. */
const SHARED_WAIT_MS = 100;

/** Adding jobs. */
export const ENQUEUE = `
-- Tests replace this function to let time pass.
create or replace function eddy.clock() returns bigint language sql as $$
  select floor(extract(epoch from clock_timestamp()) * 1000)::bigint
$$;

-- Anyone may call a function, also through a web API. The others are safe because they need the tables.
create or replace function eddy.announce(_queue eddy.queues, _cancelled text default '') returns void
language sql as $$
  select case when has_table_privilege('eddy.queues', 'select')
    then pg_notify('eddy_wake', _queue.name || ' ' || _cancelled) end
$$;

-- Call when someone has deleted a job. Frees its id, and its turn unless it runs.
create or replace function eddy.deleted(_queue eddy.queues, _job eddy.jobs, _now bigint) returns void
language plpgsql as $$
begin
  perform eddy.forget_id(_job);
  if _job.turn = 0 then perform eddy.call_next(_queue, _job.key, _now); end if;
end $$;

-- Adds jobs. Returns the positions of those whose id is taken. If another key holds the id at position P, the
-- list also has -1 - P. Locks no existing job, and not the queue.
-- It may wait for a producer's transaction, so workers call eddy.add_or_park.
create or replace function eddy.add(_queue eddy.queues, _jobs jsonb, _bodies bytea, _now bigint)
returns int[] language plpgsql as $$
declare
  _new eddy.new_job[] := array(select j from jsonb_populate_recordset(null::eddy.new_job, _jobs) j);
  _place bigint;
  _taken int[] := '{}';
  _replaced int[] := '{}';
  _job eddy.new_job;
  _last eddy.new_job;
  _is_other boolean;
begin
  -- In the order of their ids, so that two enqueues do not wait for each other.
  for _job in select * from unnest(_new) where dedupe is not null order by id, at loop
    _is_other := case
      -- The jobs of this enqueue are not in the table yet.
      when _job.id = _last.id then (_job.key <> _last.key) is true
      when _jobs->_job.at ? 'replacesDone'
        then eddy.try_done_id(_queue, _job.id, _job.key, (_jobs->_job.at->>'replacesDone')::bigint, _now)
      when _job.dedupe >= 0 then eddy.try_id(_queue.n, _job.id, _job.key, _now)
      else eddy.try_unique_id(_queue.n, _job.id, _job.key, _job.latest, _now) end;
    if not _is_other and _job.latest and _job.id = _last.id and _last.dedupe = -1 then
      -- It replaces a job of the same enqueue, which has taken the id.
      _replaced := _replaced || _last.at;
    elsif _is_other is not null then
      _taken := _taken || _job.at || case when _is_other then array[-1 - _job.at] end;
      continue;
    end if;
    _last := _job;
    perform eddy.note_reused(_queue.n, _job.id);
  end loop;
  if _taken <> '{}' then perform eddy.count_duplicates(_jobs, _taken, _now); end if;
  perform pg_advisory_xact_lock_shared(${ADDING_LOCK});
  _place := nextval('eddy.places');
  insert into eddy.jobs (place, queue, state, due_at, turn, enqueued_at, level, is_text, id, key, headers, saved,
    dedupe_ms, body, first_place)
  select _place + at, _queue.n, case when delay > 0 then 'delayed' when key is null then 'ready' else 'line' end,
    case when delay > 0 then _now + delay end, case when delay = 0 and key is not null then 1 end, _now, level,
    is_text, id, key, headers, saved, dedupe, substr(_bodies, start + 1, size),
    case when dedupe < 0 then _place + at end
  from unnest(_new) where at <> all (_taken || _replaced);
  if not found then return _taken; end if;
  if _jobs @? '$[*].records' then
    insert into eddy.records (queue, name, version, value)
    select _queue.n, r.* from jsonb_array_elements(_jobs) j,
      jsonb_to_recordset(j->'records') r (name text, version text, value text)
    where (j->>'at')::int <> all (_taken) on conflict do nothing;
  end if;
  if cardinality(_new) > 1 or (_new[1]).delay > 0 then
    perform eddy.count_delayed(_queue.n, count(*)) from unnest(_new)
    where delay > 0 and at <> all (_taken || _replaced);
  end if;
  insert into eddy.new_in_line (queue, key, level, place)
  select _queue.n, key, min(level), _place + min(at) from unnest(_new) where key is not null group by key;
  if _last.id is not null then
    insert into eddy.inbox (n, queue, replaces) select _place + at, _queue.name, id from unnest(_new) j
    -- Only a job without a key replaces those of all keys, so it needs a note even if it was replaced itself.
    where latest and at <> all (_taken) and (key is null or at <> all (_replaced)) and exists (
      select from eddy.with_id(_queue.n, j.id) where dedupe_ms < 0 and place <> _place + at);
  end if;
  perform eddy.announce(_queue);
  return _taken;
end $$;

-- The same for jobs that have no caller to answer. One whose id another key holds gets an id of its own.
create or replace function eddy.add_follow_ups(_queue eddy.queues, _jobs jsonb, _bodies bytea, _now bigint)
returns int[] language plpgsql as $$
declare _taken int[] := eddy.add(_queue, _jobs, _bodies, _now);
begin
  if 0 > any (_taken) then
    perform eddy.add(_queue, jsonb_build_array(eddy.without_taken_id(_jobs->(-1 - at))), _bodies, _now)
    from unnest(_taken) at where at < 0;
  end if;
  return _taken;
end $$;

-- Returns the queue, and creates it if it is missing.
create or replace function eddy.queue_to_fill(_name text) returns eddy.queues language plpgsql as $$
declare _queue eddy.queues;
begin
  loop
    select * into _queue from eddy.queues where name = _name;
    if found then return _queue; end if;
    insert into eddy.queues (name) values (_name) on conflict do nothing;
  end loop;
end $$;

-- Returns the positions of the duplicates, as eddy.add does.
create or replace function eddy.enqueue(_name text, _args jsonb, _bodies bytea, out reply text) language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues := eddy.queue_to_fill(_name);
  _request text := _args->>'request';
  _now bigint := eddy.clock();
  _taken int[];
begin
  ${COMMIT_DURABLY}
  -- An open transaction may hold one of the ids.
  if _args ? 'isShared' then perform set_config('lock_timeout', '${SHARED_WAIT_MS}', true); end if;
  insert into eddy.seen as s (queue, kind, id, until) values (_queue.n, 'request', _request, _now + (_args->>'rememberMs')::bigint)
  on conflict (queue, kind, id) do update set until = excluded.until, duplicates = null where s.until <= _now;
  if found then
    if _args ? 'groups' then
      perform eddy.open_group(_name, g, _bodies, _now) from jsonb_array_elements(_args->'groups') g;
    end if;
    _taken := eddy.add(_queue, _args->'jobs', _bodies, _now);
    if _taken <> '{}' then
      update eddy.seen set duplicates = _taken where queue = _queue.n and kind = 'request' and id = _request;
    end if;
    if _args->'commitsNow' is null then
      -- The job that waits may start before this transaction commits, and miss its changes. So the duplicate
      -- is offered again after the commit.
      perform eddy.park(_name, _args->'jobs'->at, _bodies, _now, 0) from unnest(_taken) at
      where -1 - at <> all (_taken) and _args->'jobs'->at->>'dedupe' = '-1';
    elsif _args->'jobs' @> '[{"latest": true}]' then
      perform eddy.queue(_name);
      perform eddy.deliver(_name);
    end if;
  else
    select duplicates into _taken from eddy.seen where queue = _queue.n and kind = 'request' and id = _request;
  end if;
  reply := to_json(coalesce(_taken, '{}'));
end $$;
`;
