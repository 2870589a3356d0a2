import { KEY_SLACK, PERIOD_FACTOR, QUICK_KEY } from "../../kit/rate.ts";
import { KEY_FLOORS, OPEN_LEASES, placesOfKey } from "./floors.ts";
import { RULES_OF_KEY } from "./key_limits.ts";

const PER_MS = "(_rate->>'perMs')::float";
const JOBS = "(_rate->>'jobs')::float";
const IS_QUICK = `${PER_MS} between ${QUICK_KEY.minPeriodMs} and ${JOBS} * ${QUICK_KEY.maxIntervalMs}`;
/** The time between two jobs of a key under `_rate`, and how early one may come, in milliseconds. */
const INTERVAL = `greatest(${PER_MS} * ${PERIOD_FACTOR},
  case when ${IS_QUICK} then ${PER_MS} + ${QUICK_KEY.extraMs} end) / ${JOBS}`;
const SLACK = `greatest(${PER_MS} * ${KEY_SLACK}, case when ${IS_QUICK} then ${QUICK_KEY.slackMs} end)`;

/**
 * Jobs of the same key take turns, and queues have rules. The column `turn` is 0 for the next job of a key, 1
 * for those that wait in its line, and 2 for those that run. All of this happens under the queue's lock.
 */
export const TURNS = `
-- Makes the next job of a key ready, if it is its turn. Returns true if it was. The job joins the end of the
-- ready jobs, unless it is new.
create or replace function eddy.call_next(_queue eddy.queues, _key text, _now bigint, _is_new boolean default false)
returns boolean language plpgsql as $$
declare
  _rules jsonb := ${RULES_OF_KEY};
  _most bigint := case when (_rules->>'ordered')::boolean then 1 else (_rules->>'running')::bigint end;
  _floors record;
  _next bigint;
  _at bigint;
begin
  ${KEY_FLOORS} into _floors;
  _next := (${placesOfKey(1, "_floors.in_line")} limit 1);
  if _next is null then return false; end if;
  if (${placesOfKey(0, "_floors.in_turn")} limit 1) is not null
    or _most is not null and (${placesOfKey(2, "_floors.in_turn")} offset _most - 1 limit 1) is not null
  then return false; end if;
  if _rules->'rate' is not null then
    _at := nullif(greatest(ceil(eddy.paced_until(_queue, _key)), _now), _now);
  end if;
  -- It must stay behind the running jobs of its key, which may come back.
  if _is_new and _most is distinct from 1 then
    _is_new := (${placesOfKey(2, "_next")} limit 1) is null;
  end if;
  update eddy.jobs set turn = 0, due_at = _at, is_paced = _at is not null,
    state = case when _at is null then 'ready' else 'delayed' end,
    place = case when _is_new and place >= greatest(_queue.floor, _floors.in_turn) then place
      else nextval('eddy.places') end
  where place = _next;
  if _at is not null then perform eddy.count_delayed(_queue.n, 1); end if;
  perform eddy.announce(_queue);
  return true;
end $$;

-- Returns when the present rate allows the next job of a key, or null.
create or replace function eddy.paced_until(_queue eddy.queues, _key text) returns double precision
language plpgsql as $$
declare
  _rate jsonb := ${RULES_OF_KEY}->'rate';
  _interval double precision := ${INTERVAL};
begin
  return (select case when _interval < interval_ms then least(n, claimed_at + _interval) else n end
    from eddy.seen where queue = _queue.n and kind = 'pace' and id = _key and _rate is not null);
end $$;

-- Call when a job of a key was claimed, if keys may have a rate.
create or replace function eddy.count_turn(_queue eddy.queues, _key text, _now bigint) returns void
language plpgsql as $$
declare
  _rate jsonb := ${RULES_OF_KEY}->'rate';
  _ms double precision := (_rate->>'perMs')::double precision;
  _next double precision;
begin
  if _rate is null then return; end if;
  _next := greatest(eddy.paced_until(_queue, _key), _now - ${SLACK}) + ${INTERVAL};
  insert into eddy.seen (queue, kind, id, until, n, claimed_at, interval_ms)
  values (_queue.n, 'pace', _key, ceil(_next + 2 * _ms), _next, _now, ${INTERVAL})
  on conflict (queue, kind, id) do update
  set until = excluded.until, n = excluded.n, claimed_at = _now, interval_ms = excluded.interval_ms;
end $$;

-- Counts the jobs that leases hold. The handlers of cancelled ones may still run.
create or replace function eddy.held(_queue eddy.queues, _with_cancelled boolean) returns int
language plpgsql as $$
begin
  return (select coalesce(sum((
    select count(*) from eddy.jobs
    where place = any (l.places) and lease = l.n and (state = 'held' or _with_cancelled)
  )), 0) from eddy.leases l where ${OPEN_LEASES});
end $$;

-- Returns how many more jobs the queue's rules allow and, if none, when to try again.
create or replace function eddy.room(_queue eddy.queues, _now bigint, out room bigint, out next_at bigint)
language plpgsql as $$
declare
  _jobs bigint := _queue.rules->'rate'->>'jobs';
  _running bigint := _queue.rules->>'running';
begin
  if _running is not null then _running := _running - eddy.held(_queue, true); end if;
  room := coalesce(_jobs, 1000000) - coalesce(
    (select sum(jobs) from eddy.recent where queue = _queue.n and until > _now and _jobs is not null), 0);
  if room <= 0 then
    select min(until) into next_at from (
      select until, sum(jobs) over (order by until desc) - jobs as later from eddy.recent
      where queue = _queue.n and until > _now
    ) r where later < _jobs;
  end if;
  if _running <= 0 then
    select min(until) into next_at from eddy.leases where ${OPEN_LEASES};
  end if;
  room := greatest(0, least(room, _running));
end $$;

-- Call when jobs were claimed, so that they count for the queue's rate.
create or replace function eddy.count_recent(_queue eddy.queues, _jobs int, _now bigint) returns void
language plpgsql as $$
declare
  _ms double precision := (_queue.rules->'rate'->>'perMs')::double precision;
  _grain double precision := greatest(1, ceil(_ms / 200));
  _until bigint := ceil((_now + _ms * ${PERIOD_FACTOR}) / _grain) * _grain;
begin
  if _ms is null or _jobs = 0 then return; end if;
  delete from eddy.recent where queue = _queue.n and until <= _now;
  update eddy.recent set jobs = jobs + _jobs where queue = _queue.n and until = _until;
  if not found then insert into eddy.recent values (_queue.n, _until, _jobs); end if;
end $$;
`;
