import { PERIOD_FACTOR } from "../../kit/rate.ts";
import { FOUND_JOBS, SHOWN_JOBS } from "./claim.ts";
import { NEVER, OLDEST_COMPATIBLE, PLANS, SCHEMA_VERSION } from "./constants.ts";
import { SAME_ID } from "./ids.ts";
import { APPLY_NEW_RATE, DECLARED_RULES, HAS_KEY_LIMITS } from "./key_limits.ts";
import { HAS_MESSAGES } from "./messages.ts";

/** True for a delayed job that only the rate of its key delays. */
const IS_PACED = "turn = 0 and is_paced";

/** Delivers messages, except in a caller's transaction, which would keep the locks. */
export const DELIVER = `if not _args ? 'isWithin' and ${HAS_MESSAGES} then perform eddy.deliver(_name); end if;`;

/** Ends a read. In a caller's transaction, it undoes what the read has changed, and so releases its locks. */
export const UNLOCK = `if _args ? 'isWithin' then raise sqlstate 'EDUND'; end if;
exception when sqlstate 'EDUND' then null;`;

/** Opening, looking at and managing a queue. */
export const MANAGE = `
-- Creates a missing queue if it may, and sets the rules that a worker brought.
create or replace function eddy.open(_name text, _args jsonb, out reply text) language plpgsql as $$
declare
  _now bigint := eddy.clock();
  _rules jsonb := _args->'rules';
  _queue eddy.queues;
begin
  if (_args->>'create')::boolean then _queue := eddy.queue_to_fill(_name);
  else select * into _queue from eddy.queues where name = _name; end if;
  if _queue.n is not null and ${DECLARED_RULES} <> _rules then
    select * into _queue from eddy.queues where n = _queue.n for no key update;
    if ${HAS_KEY_LIMITS} then _rules := _rules || '{"hasKeyLimits": true}'; end if;
    perform eddy.catch_up(_queue, _now);
    update eddy.queues set rules = nullif(_rules, '{}'), floor = 0, is_serial = _rules <> '{}'
      or exists (select from eddy.jobs where queue = n and key is not null)
    where n = _queue.n returning * into _queue;
    -- What a longer period counted no longer does.
    update eddy.recent set until = least(until, _now + ceil((_rules->'rate'->>'perMs')::float * ${PERIOD_FACTOR}))
    where queue = _queue.n;
    ${APPLY_NEW_RATE};
    -- The new rules may give keys another turn. Later requests call them, some at a time.
    insert into eddy.new_in_line (queue, key, level, place)
    select queue, key, min(level), min(place) from eddy.jobs where queue = _queue.n and turn = 1
    group by queue, key;
    perform eddy.catch_up(_queue, _now);
    perform eddy.announce(_queue);
  end if;
  reply := json_build_object('version', ${OLDEST_COMPATIBLE}, 'installed', ${SCHEMA_VERSION},
    'isAbsent', _queue.n is null, 'memo', _queue.memo, 'fsync', current_setting('fsync'),
    'encoding', current_setting('server_encoding'));
end $$;

-- Releases the jobs of leases. Remembers the ids of unknown leases, too, because their claims may be late.
create or replace function eddy.abandon(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues := eddy.queue(_name);
  _now bigint := eddy.clock();
  _lease eddy.leases;
  _id text;
begin
  for _id in select i from jsonb_array_elements_text(_args) i order by i loop
    perform pg_advisory_xact_lock(_queue.n, hashtext(_id));
    select * into _lease from eddy.leases where queue = _queue.n and id = _id for update;
    if _lease.is_open then perform eddy.end_lease(_queue, _lease, _now, false);
    else
      insert into eddy.leases (n, until, queue, is_open, id) values (0, _now, _queue.n, false, _id)
      on conflict do nothing;
    end if;
  end loop;
  perform eddy.announce(_queue);
end $$;

-- Returns the state of a job as people see it.
create or replace function eddy.state_of(_job eddy.jobs, _now bigint) returns text language sql immutable as $$
  select case when _job.state = 'line' or (_job.state = 'delayed' and _job.due_at <= _now) then 'ready'
    when _job.state = 'done' and _job.due_at <= _now then 'gone' else _job.state end
$$;

-- Returns the jobs of a state whose id, key or error contains a text in small letters. Jobs that wait for
-- their key come after all other ready jobs.
create or replace function eddy.in_state(_queue eddy.queues, _state text, _most int, _search text, _newest boolean,
  _now bigint) returns setof eddy.jobs language plpgsql as $$
declare
  _part record;
  _left int := _most;
  _found int;
begin
  for _part in select * from (values
    ('ready', 'place in (
      (select place from eddy.jobs where queue = $1 and state = ''ready''
        order by level, place limit case when $2 = '''' then $4 end)
      union all
      (select place from eddy.jobs where queue = $1 and state = ''delayed'' and due_at <= $3
        order by level, due_at, place limit case when $2 = '''' then $4 end))',
      'level, state = ''delayed'', due_at, place'),
    ('ready', 'turn = 1', 'place'),
    ('delayed', 'state = ''delayed'' and due_at > $3', 'due_at, place'),
    ('unpaced', 'state = ''delayed'' and due_at > $3 and (${IS_PACED}) is not true', 'due_at, place'),
    ('held', 'place in (select unnest(places) from eddy.leases where queue = $1 and is_open)
      and state = ''held''', 'level, place'),
    ('dead', 'state = ''dead''', case when _newest then 'place desc' else 'place' end),
    ('done', 'state = ''done'' and due_at > $3', 'place desc')
  ) p (state, condition, sorting) where state = _state loop
    return query execute format('select * from eddy.jobs where queue = $1 and %s and ($2 = '''' or strpos(
      lower(concat_ws(chr(1), id, key, case when state = ''dead'' then error end, '''') collate "C"), $2) > 0)
      order by %s limit $4', _part.condition, _part.sorting) using _queue.n, _search, _now, _left;
    get diagnostics _found = row_count;
    _left := _left - _found;
  end loop;
end $$;

create or replace function eddy.peek(_name text, _args jsonb, out reply text, out bodies bytea)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues;
  _now bigint := eddy.clock();
begin
  _queue := eddy.queue_to_read(_name);
  ${DELIVER}
  select case when _args->>'state' = 'dead' then ${FOUND_JOBS} else ${SHOWN_JOBS} end,
    case when (_args->>'withBodies')::boolean then string_agg(body, '') end into reply, bodies
  from eddy.in_state(_queue,
    case when _args @> '{"state": "delayed", "withoutPaced": true}' then 'unpaced' else _args->>'state' end,
    (_args->>'limit')::int, _args->>'search', (_args->>'newestFirst')::boolean, _now) j;
  ${UNLOCK}
end $$;

create or replace function eddy.sizes(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues;
  _now bigint := eddy.clock();
  _due bigint;
  _waiting bigint;
begin
  _queue := eddy.queue_to_read(_name);
  ${DELIVER}
  select count(*) into _due from eddy.jobs where queue = _queue.n and state = 'delayed' and due_at <= _now;
  select count(*) into _waiting from eddy.jobs where queue = _queue.n and turn = 1;
  reply := json_strip_nulls(json_build_object(
    'ready', _due + _waiting + (select count(*) from eddy.jobs where queue = _queue.n and state = 'ready'),
    'delayed', eddy.delayed(_queue.n, _now),
    'held', eddy.held(_queue, false)
      + coalesce((select cardinality(places) from eddy.leases where queue = -_queue.n), 0),
    'dead', (select count(*) from eddy.jobs where queue = _queue.n and state = 'dead'),
    'paused', _queue.paused_until > _now,
    'oldestAt', coalesce(
      (select enqueued_at from eddy.jobs where queue = _queue.n and state = 'ready' order by level, place limit 1),
      (select enqueued_at from eddy.jobs where queue = _queue.n and state = 'delayed' and due_at <= _now
        order by due_at, place limit 1),
      (select enqueued_at from eddy.jobs where queue = _queue.n and turn = 1 order by place limit 1)),
    'pauseEndsInMs', case when _queue.paused_until > _now and _queue.paused_until < ${NEVER}
      then _queue.paused_until - _now end,
    'waiting', nullif(_waiting, 0),
    'rules', nullif(${DECLARED_RULES}, '{}')
  ));
  ${UNLOCK}
end $$;

-- Returns the first job with this id in one of the states.
create or replace function eddy.find_job(_queue eddy.queues, _id text, _states text[], _now bigint)
returns eddy.jobs language plpgsql as $$
declare _job eddy.jobs;
begin
  select (j).* into _job from ${SAME_ID} where eddy.state_of(j, _now) = any (_states)
  order by array_position(_states, eddy.state_of(j, _now)), (j).place limit 1;
  return _job;
end $$;

-- Locks a job that was found, so that no claim takes it meanwhile. Returns null if it has changed.
create or replace function eddy.wait_and_lock(_job eddy.jobs) returns eddy.jobs language plpgsql as $$
begin
  -- The lease comes first, as for a verdict.
  perform from eddy.leases where queue = _job.queue and n = _job.lease and is_open for update;
  select * into strict _job from eddy.jobs where place = _job.place
    and (queue, state, lease) is not distinct from (_job.queue, _job.state, _job.lease) for update;
  return _job;
exception when no_data_found then
  -- Leaving the block releases both locks, which could deadlock with the job's next lease.
  return null;
end $$;

-- Does what find_job does, and locks a job that is not done.
create or replace function eddy.lock_job(_queue eddy.queues, _id text, _states text[], _now bigint)
returns eddy.jobs language plpgsql as $$
declare _job eddy.jobs;
begin
  loop
    _job := eddy.find_job(_queue, _id, _states, _now);
    if _job.id is null or _job.state = 'done' then return _job; end if;
    _job := eddy.wait_and_lock(_job);
    if _job.id is not null then return _job; end if;
  end loop;
end $$;

-- Returns a job with the signals that are still on their way to it.
create or replace function eddy.with_posted(_job eddy.jobs, _posted eddy.messages[]) returns eddy.jobs
language plpgsql immutable as $$
begin
  if cardinality(_posted) = 0 then return _job; end if;
  select coalesce(_job.signals, '[]')::jsonb || coalesce(jsonb_agg(jsonb_build_array(name, value) order by n), '[]')
  into _job.signals
  from unnest(_posted) m where eddy.is_for(m, _job) and name <> all (eddy.names_of(_job.signals::jsonb));
  return _job;
end $$;

create or replace function eddy.find(_name text, _args jsonb, out reply text, out bodies bytea)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues;
  _now bigint := eddy.clock();
  _states text[] := array(select jsonb_array_elements_text(_args->'states'));
  _posted eddy.messages[];
  _id text := _args->>'id';
  _job eddy.jobs;
  _last eddy.jobs;
begin
  _queue := eddy.queue_to_read(_name);
  ${DELIVER}
  -- Signals stay undelivered while another request has a lock. In this order, because it may deliver them.
  _posted := array(select m from eddy.messages m where queue = _name and id = _args->>'id' and kind = 'signal');
  _job := eddy.find_job_or_pending(_queue, _args->>'id', _states, _now);
  if _args->>'newestFirst' = 'true' and _job.state <> 'done' then
    select (j).* into _last from ${SAME_ID}
    where eddy.state_of(j, _now) = any (_states) and (j).state <> 'done' and ((j).state = 'dead') = (_job.state = 'dead')
    order by case when (j).state <> 'dead' then array[(j).enqueued_at, -(j).attempts] end desc, (j).place desc limit 1;
    if found then _job := _last; end if;
  end if;
  -- A worker asks for a held job only. It counts the signals that it has seen, so it gets no undelivered one.
  if _states <> '{held}' and _job.state <> 'done' then _job := eddy.with_posted(_job, _posted); end if;
  select ${FOUND_JOBS}, string_agg(body, '') into reply, bodies from unnest(array[_job]) j where id is not null;
  ${UNLOCK}
end $$;

-- Deletes jobs. They must be locked, and so must their leases.
create or replace function eddy.cancel_jobs(_queue eddy.queues, _jobs eddy.jobs[], _now bigint, _answers boolean)
returns void language plpgsql as $$
declare _job eddy.jobs;
begin
  -- In the order of their ids, so that an enqueue and this do not wait for each other.
  for _job in select * from unnest(_jobs) order by id loop
    if _job.state = 'held' then
      update eddy.leases set cancelled = cancelled || _job.id where queue = _queue.n and n = _job.lease and is_open;
      perform eddy.announce(_queue, _job.id);
      -- The row keeps its turn until the handler has ended.
      update eddy.jobs set state = 'cancelled', dedupe_ms = null, headers = null, saved = null, body = ''
      where place = _job.place;
      delete from eddy.appends where place = _job.place;
    else delete from eddy.jobs where place = _job.place;
    end if;
    perform eddy.forget_id(_job);
    perform eddy.notify_family(_job, _answers);
    perform eddy.report(_queue.n, hashtext(_job.id), 'e');
    perform eddy.note_deleted(_job);
  end loop;
  perform eddy.count_delayed(_queue.n, -count(*)) from unnest(_jobs) where state = 'delayed';
  -- Only now, because a job that gets its turn leaves the place in which it was to be deleted.
  perform eddy.call_next(_queue, key, _now) from unnest(_jobs) where turn = 0;
  perform eddy.update_groups(_now);
end $$;

-- Deletes a job, unless it is done. Returns its state. With "all", the other unfinished jobs of its id go too.
-- Workers of version 10 may leave that out, or send "onlyDead". Taking more would lose a job during a deploy.
create or replace function eddy.cancel(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues := eddy.queue(_name);
  _now bigint := eddy.clock();
  _id text := _args->>'id';
  _all boolean := coalesce(_args->>'all', 'false');
  _job eddy.jobs;
begin
  if _args ? 'onlyDead' then _job := eddy.lock_job(_queue, _id, '{dead}', _now);
  elsif eddy.change_pending(_queue, _id, true, _now) then reply := '"delayed"';
  else _job := eddy.lock_job(_queue, _id, '{held,ready,delayed,dead,done}', _now);
  end if;
  reply := coalesce(reply, to_json(eddy.state_of(_job, _now))::text);
  if reply is null or _job.state = 'done' then return; end if;
  -- Each round also sees the jobs that were enqueued or claimed while this call waited for a lock.
  _all := _all and reply <> '"dead"';
  while _job.id is not null loop
    if eddy.state_of(_job, _now) = 'held' then reply := '"held"'; end if;
    perform eddy.cancel_jobs(_queue, array[_job], _now, true);
    exit when not _all;
    _job := eddy.lock_job(_queue, _id, '{held,ready,delayed}', _now);
  end loop;
  while _all loop
    exit when not eddy.change_pending(_queue, _id, true, _now);
  end loop;
  ${DELIVER}
end $$;

-- Deletes a job that was done by doneAt, and ends the window of its id. Returns false if there is none.
create or replace function eddy.forget(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues := eddy.queue(_name);
  _now bigint := eddy.clock();
  _id text := _args->>'id';
begin
  update eddy.jobs set due_at = 0
  where place = any (array(select place from eddy.with_id(_queue.n, _id))) and eddy.state_of(jobs, _now) = 'done'
    and (ended_at > (_args->>'doneAt')::bigint) is not true;
  reply := to_json(found);
  if not found then return; end if;
  delete from eddy.seen where ctid = any (array(select ctid from eddy.seen
    where queue = _queue.n and kind in ('job', 'ended') and id = _id and n = 0 for update skip locked));
  -- A caller's transaction would keep the count locked, so it leaves the expired row to a worker.
  if not _args ? 'isWithin' then perform eddy.trim_kept(_queue.n, null, _now); end if;
end $$;

-- The same for several ids, with a reply for each. It locks them in the order of their ids.
create or replace function eddy.forget_all(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
begin
  select json_agg(was_kept order by at) into reply from (
    select at, eddy.forget(_name, job || '{"isWithin": true}')::boolean as was_kept
    from jsonb_array_elements(_args->'jobs') with ordinality listed (job, at) order by job->>'id', at) forgotten;
  if reply like '%true%' and not _args ? 'isWithin' then
    perform eddy.trim_kept((eddy.queue(_name)).n, null, eddy.clock());
  end if;
end $$;

-- Makes delayed jobs and dead letters ready, in this order and behind all others.
create or replace function eddy.revive(_queue eddy.queues, _places bigint[], _now bigint) returns void
language plpgsql as $$
declare
  _place bigint := nextval('eddy.places');
  _keys text[] := array(select distinct key from eddy.jobs where place = any (_places) and key is not null);
begin
  perform eddy.note_member(headers, 'revived') from eddy.jobs
  where place = any (_places) and state = 'dead' and headers is not null;
  perform eddy.retake_id(j) from eddy.jobs j
  where place = any (_places) and state = 'dead' and dedupe_ms >= 0;
  perform eddy.count_delayed(_queue.n, -count(*) filter (where state = 'delayed')) from eddy.jobs
  where place = any (_places);
  update eddy.jobs j set place = _place + n - 1, suspect = suspect and state = 'delayed', error = null,
    attempts = case when state = 'dead' then 0 else attempts end, ended_at = null, due_at = null,
    state = case when key is null or turn = 0 then 'ready' else 'line' end,
    turn = case when key is not null then coalesce(turn, 1) end
  from unnest(_places) with ordinality p (place, n) where j.place = p.place and j.place = any (_places);
  perform eddy.call_next(_queue, key, _now, true) from unnest(_keys) key;
  perform eddy.update_groups(_now);
  perform eddy.announce(_queue);
end $$;

-- Workers of version 10 may send "due", to take only a delayed job with that time.
create or replace function eddy.run_now(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues := eddy.queue(_name);
  _now bigint := eddy.clock();
  _job eddy.jobs;
begin
  reply := '"delayed"';
  if _args->>'due' is null then
    if eddy.change_pending(_queue, _args->>'id', false, _now) then return; end if;
  end if;
  _job := eddy.lock_job(_queue, _args->>'id', '{delayed,held,ready,dead,done}', _now);
  if _args->>'due' is not null and (eddy.state_of(_job, _now), _job.due_at) is distinct from ('delayed', (_args->>'due')::bigint) then
    reply := null;
    return;
  end if;
  reply := to_json(eddy.state_of(_job, _now));
  if eddy.state_of(_job, _now) in ('delayed', 'dead') then perform eddy.revive(_queue, array[_job.place], _now); end if;
end $$;

-- Returns a place behind all present jobs, and the time.
create or replace function eddy.line(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
begin
  ${DELIVER}
  reply := json_build_object('line', nextval('eddy.places'), 'now', eddy.clock());
end $$;

-- Makes some of the dead letters ready that died before a line. Returns how many.
create or replace function eddy.redrive(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues := eddy.queue(_name);
  _line bigint := _args->>'line';
  _most int := _args->>'most';
  _places bigint[];
begin
  if _args ? 'ids' then
    -- The offset and state_of keep the planner from reading all dead letters.
    _places := array(select place from jsonb_array_elements_text(_args->'ids') i,
      lateral (select place from eddy.with_id(_queue.n, i) where place < _line offset 0) j);
    _places := array(select place from eddy.jobs
      where place = any (_places) and queue = _queue.n and eddy.state_of(jobs, 0) = 'dead'
      order by place limit _most for update skip locked);
  else
    _places := array(select place from eddy.jobs where queue = _queue.n and state = 'dead' and place < _line
      order by place limit _most for update skip locked);
  end if;
  if _places <> '{}' then perform eddy.revive(_queue, _places, eddy.clock()); end if;
  reply := cardinality(_places);
end $$;

-- Deletes some jobs of a state that were there before a line. Returns how many.
create or replace function eddy.clear(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues := eddy.queue(_name);
  _now bigint := _args->>'now';
  _job eddy.jobs;
  _deleted int := 0;
begin
  if _args->>'state' = 'done' then perform eddy.trim_kept(_queue.n, null, _now); end if;
  for _job in execute format('delete from eddy.jobs where place in (select place from eddy.jobs
    where queue = $1 and place < $2 and %s limit $4 for update skip locked) returning *',
    case _args->>'state' when 'due' then 'state = ''delayed'' and due_at <= $3'
      when 'paced' then 'state = ''delayed'' and ${IS_PACED}'
      when 'delayed' then 'state = ''delayed'' and due_at > $3 and (${IS_PACED}) is not true'
      else format('state = %L', _args->>'state') end)
    using _queue.n, (_args->>'line')::bigint, _now, (_args->>'most')::int
  loop
    _deleted := _deleted + 1;
    if _job.headers is not null then perform eddy.note_deleted(_job); end if;
    if _job.state <> 'done' and (_job.headers is not null or _job.children is not null) then
      perform eddy.notify_family(_job);
    end if;
    if _job.state <> 'done' and (_job.dedupe_ms is not null or _job.turn = 0) then perform eddy.deleted(_queue, _job, _now); end if;
  end loop;
  if _args->>'state' in ('paced', 'due', 'delayed') then perform eddy.count_delayed(_queue.n, -_deleted); end if;
  if _args->>'state' = 'done' then
    perform eddy.count_kept(-_deleted);
    perform eddy.trim_kept(_queue.n, null, _now);
  end if;
  perform eddy.update_groups(_now);
  reply := _deleted;
end $$;

-- Pauses a queue, or ends its pause. A pause that ends later stays.
create or replace function eddy.pause(_name text, _args jsonb, out reply text) language plpgsql as $$
declare
  _ms bigint := _args->>'forMs';
  _queue eddy.queues;
begin
  update eddy.queues set paused_until = case when _ms = 0 then 0
    else greatest(paused_until, least(${NEVER}, eddy.clock() + _ms)) end
  where name = _name returning * into _queue;
  if _ms = 0 then perform eddy.announce(_queue); end if;
end $$;
`;
