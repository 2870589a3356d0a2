import { MOST_PASSED_OVER } from "../../kit/levels.ts";
import { NEVER } from "./constants.ts";
import { FIRST_READY, OPEN_LEASES, readyAt } from "./floors.ts";
import { HAS_NEW_KEYS } from "./inbox.ts";
import { HAS_KEY_LIMITS } from "./key_limits.ts";
import { REDELIVER_MS } from "./messages.ts";
import { SAVED_TEXT } from "./saved.ts";
import { HAS_RATE } from "./urgent.ts";

/** The first columns of a job. `jobs.ts` reads them by position, also in the previous release. */
const DELIVERED = `place id attempts enqueued_at level is_text size suspect headers key saved`;
const SHOWN = `${DELIVERED} state due_at ended_at error result`;

/**
 * Returns an expression for all rows of `j`, as one JSON array for each column. Postgres needs half the time
 * that it needs for an array for each row.
 */
function columns(names: string, saved = SAVED_TEXT): string {
  const sources: Record<string, string> = {
    size: "octet_length(j.body)",
    state: "eddy.state_of(j, _now)",
    saved,
    awaited: "eddy.awaited(j, _now)",
  };
  return `json_build_array(${names.split(" ").map((name) => `json_agg(${sources[name] ?? `j.${name}`})`)})`;
}

const JOBS = columns(`${DELIVERED} signals`);

/** The same for jobs that were just claimed, and have no appends yet. */
const NEW_JOBS = columns(`${DELIVERED} signals`, "j.saved");

/** The same for people who look at jobs. */
export const SHOWN_JOBS = columns(SHOWN);
export const FOUND_JOBS = columns(`${SHOWN} dedupe_ms signals`);

/** The same for jobs that move to another queue. */
export const MOVED_JOBS = columns(`${SHOWN} dedupe_ms signals awaited children`);

/** The bytes of a job that a claim counts. */
const SIZE =
  "octet_length(j.body) + coalesce(octet_length(j.saved), 0) + coalesce(octet_length(j.signals), 0)";

/** Claiming jobs. */
export const CLAIM = `
-- Makes due jobs ready, behind all others. Those with a key join its line.
create or replace function eddy.move_due(_queue eddy.queues, _now bigint) returns void language plpgsql as $$
declare
  _place bigint;
  _keys text[];
  _key text;
  _moved int;
begin
  if not exists (select from eddy.jobs where queue = _queue.n and state = 'delayed' and due_at <= _now)
  then return; end if;
  _place := nextval('eddy.places');
  with due as (
    select place, row_number() over (order by due_at, place) - 1 as n from (
      select place, due_at from eddy.jobs where queue = _queue.n and state = 'delayed' and due_at <= _now
        and (key is null or _queue.is_serial)
      order by due_at, place limit 1000 for update skip locked
    ) d
  ), moved as (
    update eddy.jobs j set place = _place + n, due_at = null,
      turn = case when key is null then null when turn = 0 then 0 else 1 end,
      state = case when key is null or turn = 0 then 'ready' else 'line' end
    from due where j.place = due.place returning j.place, j.key, j.turn
  )
  select array_agg(key order by place) filter (where turn = 1), count(*) into _keys, _moved from moved;
  perform eddy.count_delayed(_queue.n, -_moved);
  foreach _key in array coalesce(_keys, '{}') loop perform eddy.call_next(_queue, _key, _now, true); end loop;
end $$;

-- Ends expired leases. Their jobs become suspect and return to their old places.
create or replace function eddy.take_back(_queue eddy.queues, _now bigint) returns void language plpgsql as $$
declare _lease eddy.leases;
begin
  for _lease in select * from eddy.leases where ${OPEN_LEASES} and until <= _now
    order by until limit 1000 for update skip locked
  loop
    perform eddy.end_lease(_queue, _lease, _now, true);
  end loop;
end $$;

-- Ends a lease, and makes its jobs ready. The attempt counts only if the lease has expired.
create or replace function eddy.end_lease(_queue eddy.queues, _lease eddy.leases, _now bigint, _expired boolean)
returns void language plpgsql as $$
declare _lost bigint[];
begin
  if _lease.has_appends then perform eddy.join_appends(_lease, _lease.places); end if;
  if _lease.cancelled is not null then
    perform eddy.end_cancelled(_queue, _lease, _lease.places, _now);
  end if;
  with back as (
    update eddy.jobs set state = 'ready', lease = null, turn = turn - 2, suspect = suspect or _expired,
      attempts = attempts - case when _expired then 0 else 1 end
    where place = any (_lease.places) and lease = _lease.n returning place
  )
  select array_agg(place) into _lost from back;
  update eddy.leases set is_open = false, until = _now, lost = coalesce(_lost, '{}')
  where queue = _queue.n and id = _lease.id;
end $$;

-- Chooses the next ready jobs and locks them. High levels come first, but a level is passed over at most
-- ${MOST_PASSED_OVER} times in a row. The first job of a claim may have any size.
create or replace function eddy.choose(_queue eddy.queues, _most int, _bytes bigint, _is_first boolean,
  out places bigint[], out bytes bigint) language plpgsql as $$
declare
  _passed int[];
  _places bigint[];
  _sizes int[];
  _next int[];
  _ends int[];
  _has boolean[];
  _level int;
begin
  places := '{}';
  bytes := 0;
  select array[0, normal_passed, low_passed] into _passed
  from eddy.queues where n = _queue.n for no key update;
  select array_agg(place), array_agg(size),
    array[1, 1 + count(*) filter (where l = 0), 1 + count(*) filter (where l < 2)],
    array[count(*) filter (where l = 0), count(*) filter (where l < 2), count(*)]
  into _places, _sizes, _next, _ends
  from generate_series(0, 2) l cross join lateral (
    select place, ${SIZE} as size from ${readyAt("l")} limit _most for update skip locked
  ) ready;
  while cardinality(places) < _most loop
    _has := array[_next[1] <= _ends[1], _next[2] <= _ends[2], _next[3] <= _ends[3]];
    _level := case when _has[2] and _passed[2] >= ${MOST_PASSED_OVER} then 2
      when _has[3] and _passed[3] >= ${MOST_PASSED_OVER} then 3
      when _has[1] then 1 when _has[2] then 2 when _has[3] then 3 end;
    exit when _level is null or bytes + _sizes[_next[_level]] > _bytes and not (_is_first and places = '{}');
    places := places || _places[_next[_level]];
    bytes := bytes + _sizes[_next[_level]];
    _next[_level] := _next[_level] + 1;
    for lower in 2..3 loop
      _passed[lower] := case when _level = lower or not _has[lower] then 0
        else _passed[lower] + (_level < lower)::int end;
    end loop;
  end loop;
  update eddy.queues set normal_passed = _passed[2], low_passed = _passed[3]
  where n = _queue.n and (normal_passed, low_passed) <> (_passed[2], _passed[3]);
end $$;

-- Takes jobs for a new lease. Returns their places.
create or replace function eddy.take(_queue eddy.queues, _lease bigint, _most int, _bytes bigint, _now bigint)
returns bigint[] language plpgsql as $$
declare
  _places bigint[] := '{}';
  _some record;
  _keys text[];
  _key text;
  _is_more boolean := true;
  _chosen int;
begin
  if _queue.rules is not null then _most := least(_most, (eddy.room(_queue, _now)).room); end if;
  while _is_more and cardinality(_places) < _most loop
    _some := eddy.choose(_queue, _most - cardinality(_places), _bytes, _places = '{}');
    exit when _some.places = '{}';
    _chosen := cardinality(_some.places);
    if ${HAS_KEY_LIMITS} then _some.places := eddy.within_key_limits(_queue, _some.places); end if;
    _places := _places || _some.places;
    _bytes := _bytes - _some.bytes;
    with held as (
      update eddy.jobs set state = 'held', lease = _lease, attempts = attempts + 1, turn = turn + 2
      where place = any (_some.places) returning place, level, key
    )
    select array_agg(key order by level, place) filter (where key is not null) into _keys from held;
    perform eddy.count_turn(_queue, key, _now) from unnest(_keys) key
    where _queue.rules->'perKey' ? 'rate' or ${HAS_KEY_LIMITS};
    exit when (_queue.rules->'perKey'->>'ordered')::boolean;
    -- The next jobs of their keys are ready now, behind all others.
    _is_more := cardinality(_some.places) < _chosen;
    for _key in select key from unnest(_keys) with ordinality k (key, n) group by key order by max(n) loop
      _is_more := eddy.call_next(_queue, _key, _now) or _is_more;
    end loop;
  end loop;
  if _queue.rules is not null then perform eddy.count_recent(_queue, cardinality(_places), _now); end if;
  return _places;
end $$;

-- Returns when a claim can find one of the present jobs.
create or replace function eddy.next_claim_at(_queue eddy.queues, _now bigint) returns bigint
language plpgsql as $$
declare
  _at bigint := _now;
  _room_at bigint;
begin
  if _queue.paused_until = ${NEVER} then return null; end if;
  if not (exists (select from ${FIRST_READY}) or ${HAS_NEW_KEYS}) then
    _at := least(
      (select due_at from eddy.jobs where queue = _queue.n and state = 'delayed' order by due_at limit 1),
      (select min(due_at) from eddy.inbox where queue = _queue.name),
      (select _now + ${REDELIVER_MS} from eddy.messages where queue = _queue.name limit 1),
      (select min(until) from eddy.leases where ${OPEN_LEASES}));
  end if;
  if _at is null then return null; end if;
  if _queue.rules is not null then
    select next_at into _room_at from eddy.room(_queue, _now) where room = 0;
  end if;
  return greatest(_at, _queue.paused_until, _room_at);
end $$;

-- Returns the jobs in no particular order, and when a claim can find more of them.
create or replace function eddy.claim(_queue eddy.queues, _claim jsonb, _now bigint, out jobs text, out bodies bytea,
  out next_ms bigint) language plpgsql as $$
declare
  _id text := _claim->>'lease';
  _most int := _claim->>'max';
  _bytes bigint := _claim->>'maxBytes';
  _until bigint := _now + (_claim->>'leaseMs')::bigint;
  _lease eddy.leases;
  _level int;
  _has_levels boolean;
  _has_expired boolean;
  _has_due boolean;
  _found int;
  _next bigint;
begin
  -- A copy of the same claim waits here, and then finds the lease.
  perform pg_advisory_xact_lock(_queue.n, hashtext(_id));
  select * into _lease from eddy.leases where queue = _queue.n and id = _id for update;
  if _lease.is_open then
    update eddy.leases set until = _until where queue = _queue.n and id = _id;
  elsif _lease.id is null and _queue.paused_until <= _now and _claim->'isSpent' is null then
    select exists (select from eddy.leases where ${OPEN_LEASES} and until <= _now),
      exists (select from eddy.jobs where queue = _queue.n and state = 'delayed' and due_at <= _now)
    into _has_expired, _has_due;
    if _has_expired then perform eddy.take_back(_queue, _now); end if;
    if _has_due then perform eddy.move_due(_queue, _now); end if;
    if not _queue.is_serial then
      -- From the end of the index, because the entries of finished jobs are at its start.
      select level, exists (
        select from eddy.jobs where queue = _queue.n and state = 'ready' and level < j.level
      ) into _level, _has_levels
      from eddy.jobs j where queue = _queue.n and state = 'ready' order by level desc, place desc limit 1;
    end if;
    _lease.n := nextval('eddy.places');
    if _queue.is_serial or _has_levels then
      if ${HAS_RATE} then
        select u.places, u.next_at into _lease.places, _next from eddy.take_urgent(_queue, _lease.n, _now) u;
      end if;
      _lease.places := coalesce(_lease.places, eddy.take(_queue, _lease.n, _most, _bytes, _now));
      select ${NEW_JOBS}, string_agg(body, ''), array_agg(place), array_agg(hashtext(id)), count(*)
      into jobs, bodies, _lease.places, _lease.id_hashes, _found from eddy.jobs j where place = any (_lease.places);
    elsif _level is not null then
      if _queue.normal_passed + _queue.low_passed > 0 then
        update eddy.queues set normal_passed = 0, low_passed = 0 where n = _queue.n;
      end if;
      -- The same in one statement, for jobs of one priority and without rules and keys.
      with ready as (
        select ctid, ${SIZE} as size from ${readyAt("_level")} limit _most for update skip locked
      ), held as (
        update eddy.jobs set state = 'held', lease = _lease.n, attempts = attempts + 1
        where ctid = any (array(
          select ctid
          from (select ctid, size, sum(size) over (rows unbounded preceding) as total from ready) r
          where total <= _bytes or total = size
        )) returning place, attempts, enqueued_at, level, is_text, suspect, id, body, headers, key, saved,
          signals
      )
      select ${NEW_JOBS}, string_agg(body, ''), array_agg(place), array_agg(hashtext(id)), count(*)
      into jobs, bodies, _lease.places, _lease.id_hashes, _found from held j;
    end if;
    _lease.places := coalesce(_lease.places, '{}');
    if _lease.places <> '{}' or _claim->'isCopy' is not null then
      insert into eddy.leases (n, until, queue, is_open, id, places, id_hashes)
      values (_lease.n, _until, _queue.n, _lease.places <> '{}', _id, _lease.places, _lease.id_hashes);
    end if;
    if _queue.is_serial then perform eddy.raise_floors(_queue, _lease.places, _now); end if;
  end if;
  if _found is null then
    select ${JOBS}, string_agg(body, ''), count(*) into jobs, bodies, _found
    from eddy.jobs j where place = any (_lease.places) and lease = _lease.n and state = 'held';
  end if;
  if _found < _most then
    _next := least(_next, eddy.next_claim_at(_queue, _now));
    next_ms := case when _next > _now then _next - _now else 0 * _next end;
  end if;
end $$;
`;
