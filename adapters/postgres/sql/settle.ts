import { COMMIT_DURABLY, PLANS } from "./constants.ts";
import { HAS_GROUP_EVENTS, IS_MEMBER } from "./groups.ts";
import { expiredIn } from "./kept.ts";
import { HAS_MESSAGES } from "./messages.ts";
import { lacksSave } from "./saved.ts";
import { endingLock } from "./signals.ts";
import { SWEEP_MS } from "./tidy.ts";
import { hasWatches } from "./watches.ts";

const LEASE_OF_VERDICT = `(select n from eddy.leases
        where queue = (select n from eddy.queues where name = _name) and id = v->>'lease')`;

/** Verdicts, renewals, and the exchange that does everything in one request. */
export const SETTLE = `
-- Closes a lease if it has no jobs left.
create or replace function eddy.close_lease(_queue int, _id text, _now bigint) returns void
language plpgsql as $$
begin
  update eddy.leases l set is_open = false, until = _now where queue = _queue and id = _id and is_open
    and (select true from eddy.jobs where place = any (l.places) and lease = l.n limit 1) is null;
end $$;

-- Deletes the cancelled jobs among these, whose handlers have ended. Their keys' next jobs may run now.
create or replace function eddy.end_cancelled(_queue eddy.queues, _lease eddy.leases, _places bigint[],
  _now bigint) returns void language plpgsql as $$
declare _job record;
begin
  for _job in delete from eddy.jobs where place = any (_places) and lease = _lease.n and state = 'cancelled'
    returning id, key
  loop
    update eddy.leases set cancelled = nullif(cancelled[:array_position(cancelled, _job.id) - 1]
      || cancelled[array_position(cancelled, _job.id) + 1:], '{}')
    where queue = _queue.n and id = _lease.id;
    if _job.key is not null then perform eddy.call_next(_queue, _job.key, _now); end if;
  end loop;
end $$;

-- Acks deliveries of one lease. Returns the places of those that were lost.
create or replace function eddy.ack(_queue eddy.queues, _id text, _places bigint[], _now bigint) returns bigint[]
language plpgsql as $$
declare
  _lease eddy.leases;
  _acked int;
  _job eddy.jobs;
begin
  select * into _lease from eddy.leases where queue = _queue.n and id = _id for update;
  if not found then return _places; end if;
  if _lease.cancelled is not null then perform eddy.end_cancelled(_queue, _lease, _places, _now); end if;
  if _lease.has_appends then
    delete from eddy.appends
    where place = any (array(select place from eddy.jobs where place = any (_places) and lease = _lease.n));
  end if;
  -- Most jobs need nothing else, and are deleted faster if their rows are not returned.
  delete from eddy.jobs where place = any (_places) and lease = _lease.n
    and (dedupe_ms >= 0 or key is not null or signals is not null or ${IS_MEMBER}) is not true;
  get diagnostics _acked = row_count;
  if _acked < cardinality(_places) then
    for _job in delete from eddy.jobs where place = any (_places) and lease = _lease.n returning * loop
      _acked := _acked + 1;
      perform eddy.ended(_queue, _job, _now, 'done');
    end loop;
  end if;
  if _acked = cardinality(_lease.places) then
    update eddy.leases set is_open = false, until = _now where queue = _queue.n and id = _id;
    return '{}';
  end if;
  perform eddy.close_lease(_queue.n, _id, _now);
  if _acked = cardinality(_places) then return '{}'; end if;
  return array(select p from unnest(_places) p where p = any (_lease.lost) or p <> all (_lease.places));
end $$;

-- Call when a job was acked or became a dead letter. Starts the window of its id, ends its turn, and notes
-- the event for its group.
create or replace function eddy.ended(_queue eddy.queues, _job eddy.jobs, _now bigint, _event text)
returns void language plpgsql as $$
begin
  if _job.headers is not null then perform eddy.note_member(_job.headers, _event); end if;
  if _job.signals is not null and _event <> 'dead' then
    perform eddy.remember_ended(_queue.n, _job.id, _now);
    if _job.dedupe_ms < 0 then perform eddy.forget_if_followed(_queue.n, _job.id); end if;
  end if;
  if _job.dedupe_ms >= 0 then perform eddy.release_id(_job, _now + _job.dedupe_ms); end if;
  if _job.key is not null then perform eddy.call_next(_queue, _job.key, _now); end if;
end $$;

-- Returns the indices of the verdicts whose jobs are held, and have more signals than they have seen. Those on
-- their way count too.
create or replace function eddy.unseen(_queue eddy.queues, _verdicts jsonb) returns bigint[]
language plpgsql as $$
declare
  _ids text[];
  _leases bigint[];
  _busy bigint[];
begin
  -- eddy.signal takes this lock too.
  select array_agg(id), array_agg(n) into _ids, _leases from (
    select v->>'lease' as id from jsonb_array_elements(_verdicts) with ordinality a (v, at)
    where v ? 'seen' group by 1 order by min(at)
  ) wanted, lateral (select n from eddy.leases where queue = _queue.n and id = wanted.id for update) l;
  if _verdicts @? '$[*].ends' then
    _busy := array(select at from jsonb_array_elements(_verdicts) with ordinality a (v, at) where case when v ? 'ends' then (
      select not (pg_try_advisory_xact_lock_shared(${endingLock("''")}) and pg_try_advisory_xact_lock(${endingLock("id")}))
      from eddy.jobs where place = (v->>'place')::bigint and lease = _leases[array_position(_ids, v->>'lease')]
        and state = 'held') end);
  end if;
  -- One statement reads both tables, because a delivery takes no lock on the lease.
  return (select array_agg(at - 1) from jsonb_array_elements(_verdicts) with ordinality a (v, at)
    where v ? 'seen' and (at = any (_busy) or (
      select lease = _leases[array_position(_ids, v->>'lease')] and state = 'held'
        and (jsonb_array_length(signals::jsonb) > (v->>'seen')::int or exists (select from eddy.messages m
          where m.queue = _queue.name and m.id = j.id and value is not null and eddy.is_for(m, j)))
      from eddy.jobs j where place = (v->>'place')::bigint)));
end $$;

-- Applies any other verdict or a save, but not their writes. Returns false if the lease has ended, and null if
-- the job was settled or cancelled before.
create or replace function eddy.settle(_queue eddy.queues, _verdict jsonb, _bodies bytea, _now bigint)
returns boolean language plpgsql as $$
declare
  _place bigint := _verdict->>'place';
  _kind text := _verdict->>'kind';
  _delay bigint := _verdict->>'delay';
  _keep jsonb := _verdict->'keep';
  _wait jsonb := _verdict->'wait';
  _keeps_turn boolean := _verdict ? 'turn' or coalesce((_queue.rules->'perKey'->>'ordered')::boolean, false);
  _lease eddy.leases;
  _job eddy.jobs;
begin
  select * into _lease from eddy.leases where queue = _queue.n and id = _verdict->>'lease' for update;
  if _lease.id is null or _place <> all (_lease.places) or _place = any (_lease.lost) then return false; end if;
  if _kind = 'save' then
    perform eddy.save_all(_lease, array[_place], array[_verdict->>'saved'],
      case when _verdict ? 'append' then array[_place] else '{}' end);
    if _verdict ?| '{writes,enqueue,messages}' then
      select id into _job.id from eddy.jobs where place = _place and lease = _lease.n and state = 'held';
      if not found then return null; end if;
      perform eddy.send(_queue, _job.id, _verdict, _bodies, _now);
    end if;
    return true;
  end if;
  if _lease.cancelled is not null then
    perform eddy.end_cancelled(_queue, _lease, array[_place], _now);
  end if;
  if _lease.has_appends and _keep is null then perform eddy.join_appends(_lease, array[_place]); end if;
  if _kind = 'ack' then select * into _job from eddy.jobs where place = _place and lease = _lease.n;
  else
    update eddy.jobs set lease = null, saved = coalesce(_verdict->>'saved', saved), error = _verdict->>'error'
    where place = _place and lease = _lease.n returning * into _job;
  end if;
  if not found then return null; end if;
  if _kind = 'ack' then
    if _keep is null then delete from eddy.jobs where place = _place;
    else perform eddy.keep(_lease, jsonb_build_array(_verdict), _now);
    end if;
  elsif _kind = 'dead' then
    update eddy.jobs set place = nextval('eddy.places'), state = 'dead', turn = null, ended_at = _now,
      attempts = coalesce((_verdict->>'attempts')::int, attempts)
    where place = _place;
  else
    if _kind = 'release' then
      update eddy.jobs set state = 'ready', attempts = attempts - 1, turn = turn - 2 where place = _place;
    else
      if _job.signals is not null then
        if eddy.ends_wait(_wait->'names', _job.signals::jsonb, (_wait->>'seen')::int)
        then _delay := 0; end if;
      end if;
      update eddy.jobs set place = nextval('eddy.places'), suspect = false, is_paced = null,
        attempts = attempts - (_verdict->>'free')::int,
        wait_names = nullif(_wait->'names', '[]'),
        signals = case when _wait->'forgets' <> '[]' then eddy.signals_after(_wait, signals::jsonb) else signals end,
        children = case when _wait is null or _wait->'keepsChildren' = 'true' then children
          else nullif(_wait->'children', '[]') end,
        turn = case when _keeps_turn then turn - 2 when _delay = 0 and key is not null then 1 end,
        state = case when _delay > 0 then 'delayed' when key is null or _keeps_turn then 'ready' else 'line' end,
        due_at = case when _delay > 0 then _now + _delay end
      where place = _place;
    end if;
    if _kind = 'release' or _delay = 0 then perform eddy.announce(_queue);
    else perform eddy.count_delayed(_queue.n, 1);
    end if;
  end if;
  if _job.dedupe_ms >= 0 then _job.dedupe_ms := greatest(_job.dedupe_ms, (_verdict->>'keepIdMs')::bigint); end if;
  if _kind = 'ack' then perform eddy.ended(_queue, _job, _now, coalesce(_verdict->>'member', 'done'));
  elsif _kind = 'dead' then perform eddy.ended(_queue, _job, _now, 'dead');
  elsif _kind = 'retry' and _job.key is not null then perform eddy.call_next(_queue, _job.key, _now);
  end if;
  if _verdict ?| '{enqueue,messages}' then perform eddy.send(_queue, _job.id, _verdict, _bodies, _now); end if;
  return true;
end $$;

-- Applies saves and acks that keep their jobs, all of one lease, in a few statements, but not their writes. If it
-- returns false, they have to be applied one by one.
create or replace function eddy.settle_together(_queue eddy.queues, _id text, _verdicts jsonb, _now bigint)
returns boolean language plpgsql as $$
declare
  _acks jsonb := jsonb_path_query_array(_verdicts, '$[*] ? (@.kind == "ack")');
  _lease eddy.leases;
  _places bigint[];
  _texts text[];
  _appended bigint[];
  _is_plain boolean;
begin
  select * into _lease from eddy.leases where queue = _queue.n and id = _id for update;
  if not found or jsonb_array_length(_acks) > 1024 then return false; end if;
  if _acks <> _verdicts or _verdicts @? '$[*].writes' then
    -- Each job has to be held, and may have one save before its ack.
    select array_agg(place) filter (where kind = 'save'), array_agg(saved) filter (where kind = 'save'),
      array_agg(place) filter (where append),
      bool_and((before is null or (before, kind) = ('save', 'ack')) and (
        select true from eddy.jobs j where j.place = v.place and lease = _lease.n and state = 'held') is true)
    into _places, _texts, _appended, _is_plain from (
      select *, lag(kind) over (partition by place order by ordinality) as before
      from rows from (jsonb_to_recordset(_verdicts) as (place bigint, kind text, saved text, append boolean))
        with ordinality
    ) v;
    if not _is_plain then return false; end if;
    if _places is not null then perform eddy.save_all(_lease, _places, _texts, coalesce(_appended, '{}')); end if;
    _lease.has_appends := _lease.has_appends or _appended is not null;
  end if;
  if _acks = '[]' then return true; end if;
  _places := eddy.keep(_lease, _acks, _now);
  perform eddy.ended(_queue, j, _now, 'done') from eddy.jobs j
  where place = any (_places) and (dedupe_ms >= 0 or key is not null or ${IS_MEMBER});
  return cardinality(_places) = jsonb_array_length(_acks);
end $$;

-- Adds the jobs of a verdict or a save, and posts its messages.
create or replace function eddy.send(_queue eddy.queues, _id text, _verdict jsonb, _bodies bytea, _now bigint)
returns void language plpgsql as $$
declare _next jsonb;
begin
  for _next in select value from jsonb_array_elements(_verdict->'enqueue') loop
    perform eddy.follow(_next, _bodies, _now);
  end loop;
  if _verdict ? 'messages' then
    perform eddy.post(_queue.name, _id, m) from jsonb_array_elements(_verdict->'messages') m;
  end if;
end $$;

-- Adds the job of a verdict. That of a group is added with the group's last ack.
create or replace function eddy.follow(_next jsonb, _bodies bytea, _now bigint) returns void language plpgsql as $$
declare
  _queue eddy.queues;
  _acked int;
begin
  if _next->>'group' is not null then
    _queue := eddy.queue_to_fill(_next->>'queue');
    insert into eddy.seen as s (queue, kind, id, until, n)
    values (_queue.n, 'group', _next->>'group', _now + (_next->>'rememberMs')::bigint, 1)
    on conflict (queue, kind, id) do update set until = excluded.until, n = s.n + 1 returning n into _acked;
    if _acked < (_next->>'size')::int then return; end if;
    delete from eddy.seen where queue = _queue.n and kind = 'group' and id = _next->>'group';
  end if;
  if _next ? 'opens' then perform eddy.open_group(_next->>'queue', _next->'opens', _bodies, _now); end if;
  perform eddy.add_or_park(_next->>'queue', _next->'jobs'->0, _bodies, _now);
end $$;

create or replace function eddy.renew(_queue eddy.queues, _id text, _until bigint) returns json language plpgsql as $$
declare _cancelled text[];
begin
  update eddy.leases set until = _until where queue = _queue.n and id = _id and is_open
  returning cancelled into _cancelled;
  return case when not found then to_json('lost'::text) when _cancelled is null then to_json('held'::text)
    else json_build_object('cancelled', _cancelled) end;
end $$;

-- Settles, delivers messages, renews, claims, and writes the verdicts' records, in this order.
create or replace function eddy.exchange(_name text, _request jsonb, _sent bytea, out reply text, out jobs text, out bodies bytea)
language plpgsql ${PLANS} as $$
declare
  _verdicts jsonb := _request->'settle';
  _queue eddy.queues;
  _now bigint;
  _lost json;
  _settled json;
  _renewed json;
  _next bigint;
  _most bigint;
  _leases text[];
  _is_durable boolean;
  _only_saves boolean;
  _has_writes boolean;
  _writes jsonb;
  _is_behind boolean;
  _are_plain boolean;
  _together text[] := '{}';
  _unseen bigint[];
  _is_whole boolean := true;
begin
  if _verdicts is not null then
    select min((v->'keep'->>'most')::bigint), array_agg(distinct v->>'lease'),
      bool_and(v->>'kind' = 'save' and not v ?| '{enqueue,messages}'), bool_or(v ? 'writes'),
      bool_or(v ?| '{enqueue,writes}' or v->'saved' is not null and v->>'kind' <> 'ack'),
      bool_and((v->>'kind' = 'save' or v ? 'keep') and not v ?| '{enqueue,messages,member}')
    into _most, _leases, _only_saves, _has_writes, _is_durable, _are_plain from jsonb_array_elements(_verdicts) v;
  end if;
  -- Steps, records and follow-ups survive a crash of the server. If other verdicts are lost, their jobs run again.
  if _is_durable then ${COMMIT_DURABLY}
  else perform set_config('synchronous_commit', 'off', true);
  end if;
  -- After a failover that has lost a save, all verdicts of its lease are lost.
  if _verdicts @? '$[*].continues' then
    perform eddy.abandon(_name, jsonb_build_array(v->'lease')) from jsonb_array_elements(_verdicts) v
    where v ? 'continues' and ${lacksSave("(v->>'place')::bigint", LEASE_OF_VERDICT, "(v->>'continues')")};
  end if;
  -- Saves do not hold the queue's lock while they wait for the disk.
  if _only_saves and _request - '{settle,leaseMs}'::text[] = '{}' and cardinality(_leases) = 1 then
    select * into strict _queue from eddy.queues where name = _name;
    -- The first record changes the queue's row.
    if _has_writes and not _queue.has_records then _queue := eddy.queue(_name); end if;
  else _queue := eddy.queue(_name);
  end if;
  _now := eddy.clock();
  if _request->'acks' is not null then
    select json_agg(eddy.ack(_queue, a->>0, (a->>1)::bigint[], _now)) into _lost
    from jsonb_array_elements(_request->'acks') a;
  end if;
  if _verdicts is not null then
    if _verdicts @? '$[*].seen' then _unseen := eddy.unseen(_queue, _verdicts); end if;
    if _are_plain and _unseen is null and (_most is not null or jsonb_array_length(_verdicts) > 1) then
      _together := array(select id from (
        select v->>'lease' as id, jsonb_agg(v order by n) as verdicts
        from jsonb_array_elements(_verdicts) with ordinality a (v, n) group by 1 order by min(n) offset 0
      ) l where eddy.settle_together(_queue, id, verdicts, _now));
    end if;
    if _together @> _leases and not _has_writes then
      _settled := to_json(array_fill(true, array[jsonb_array_length(_verdicts)]));
    else
      select json_agg(is_applied is not false), jsonb_agg(writes) filter (where is_applied and writes is not null),
        bool_and(is_applied is true)
      into _settled, _writes, _is_whole from (
        select v->'writes',
          case when v->>'lease' = any (_together) then true when v ? 'ends' and n - 1 = any (_unseen) then null
            else eddy.settle(_queue, v, _sent, _now) end
        from jsonb_array_elements(_verdicts) with ordinality a (v, n) offset 0
      ) s (writes, is_applied);
    end if;
    if not _only_saves then
      perform eddy.close_lease(_queue.n, id, _now) from unnest(_leases) id;
      -- Follow-ups may have keys, or replace jobs.
      if _is_durable then _queue := eddy.catch_up(_queue, _now); end if;
    end if;
  end if;
  if coalesce(_lost, _settled) is not null and ${hasWatches("_queue.n", "_only_saves and _lost is null")} then
    perform eddy.report_held(_queue.n, a->>0, (a->>1)::bigint[], 'e') from jsonb_array_elements(_request->'acks') a;
    perform eddy.report_held(_queue.n, v->>'lease', array_agg((v->>'place')::bigint), kind)
    from jsonb_array_elements(_verdicts) v,
      lateral (select case when v->>'kind' in ('ack', 'dead') then 'e' else 's' end) k (kind)
    group by v->>'lease', kind;
  end if;
  if ${HAS_GROUP_EVENTS} then
    perform eddy.update_groups(_now);
    _queue := eddy.catch_up(_queue, _now);
  end if;
  if _queue.rules->'running' is not null and coalesce(_lost, _settled) is not null then
    perform eddy.announce(_queue);
  end if;
  if ${HAS_MESSAGES} then
    -- Takes the locks that the rest of this request would wait for.
    if _request ? 'renew' then
      perform from eddy.leases where queue = _queue.n
        and id = any (array(select jsonb_array_elements_text(_request->'renew'))) for update;
    end if;
    if _request ?| '{claim,memo}' or _has_writes and not _queue.has_records then
      perform from eddy.queues where n = _queue.n for no key update;
    end if;
    _is_behind := not eddy.deliver(_name);
    select * into _queue from eddy.queues where n = _queue.n;
  end if;
  if _request->'renew' is not null then
    select json_agg(eddy.renew(_queue, r, _now + (_request->>'leaseMs')::bigint)) into _renewed
    from jsonb_array_elements_text(_request->'renew') r;
  end if;
  if _request->'memo' is not null then update eddy.queues set memo = _request->>'memo' where n = _queue.n; end if;
  if _request->'claim' is not null then
    -- Otherwise a cancelled job could start, or a wait could time out although its signal has come.
    if _is_behind then _request := jsonb_set(_request, '{claim,isSpent}', 'true'); end if;
    select c.jobs, c.bodies, c.next_ms into jobs, bodies, _next from eddy.claim(_queue, _request->'claim', _now) c;
    if _is_behind then _next := 0; end if;
  end if;
  if _writes is not null then
    perform eddy.put_records(_queue, jsonb_path_query_array(_writes, 'strict $[*][*]'), false, _now);
    _queue.has_records := true;
  end if;
  if _most is not null then perform eddy.trim_kept(_queue.n, _most, _now);
  elsif _request->'claim' is not null and bodies is null then
    perform eddy.trim_kept(_queue.n, null, _now) from (select from ${expiredIn("_queue.n")} limit 1) expired;
  end if;
  if _request->'claim' is not null and abs(_now - _queue.swept_at) >= ${SWEEP_MS} then
    perform eddy.sweep(_queue, _now);
  end if;
  reply := json_build_object('lost', _lost, 'settled', _settled, 'renewed', _renewed, 'nextMs', _next,
    'records', case when _queue.has_records then eddy.record_summary(_queue, _now) end,
    'duplicates', string_to_array(rtrim(current_setting('eddy.duplicates', true)), ' '),
    'unseen', _unseen, 'isWhole', _is_whole, 'random', random(),
    'history', case when _request->'history' is not null
      then eddy.write_history(_queue.n, _request->'history') end);
end $$;
`;
