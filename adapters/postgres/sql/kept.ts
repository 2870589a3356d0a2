import { MAX_SWEPT, NEVER } from "./constants.ts";
import { WAITS_AS_UNIQUE } from "./ids.ts";

/** By how much this transaction has changed the number of kept jobs, and not yet stored it. */
const CHANGE = "coalesce(nullif(current_setting('eddy.kept_change', true), ''), '0')::bigint";

/** Returns the end of a query for a queue's kept jobs whose time is over. */
export function expiredIn(queue: string): string {
  return `eddy.jobs where queue = ${queue} and state = 'done' and due_at <= _now order by due_at`;
}

/**
 * Finished jobs that are kept. The table `kept` counts them, so trimming reads only the jobs that it deletes.
 * A request locks that count last, and other requests run beside it until then.
 */
export const KEPT = `
-- Notes that kept jobs were added or deleted. Call eddy.trim_kept before the transaction ends.
create or replace function eddy.count_kept(_change bigint) returns void language plpgsql as $$
begin
  perform set_config('eddy.kept_change', (${CHANGE} + _change)::text, true);
end $$;

-- Has the next request forget the job that is done and has this id. Locks nothing. No id contains a bar.
create or replace function eddy.note_reused(_queue int, _id text) returns void language plpgsql as $$
begin
  -- A job with "unique" may be done by the time that this transaction commits.
  if exists (select from eddy.with_id(_queue, _id) where state = 'done' or dedupe_ms < 0)
    or exists (select from eddy.seen where queue = _queue and kind = 'ended' and id = _id)
  then
    insert into eddy.inbox (n, queue, replaces)
    select nextval('eddy.places'), name, '|' || _id from eddy.queues where n = _queue;
  end if;
end $$;

-- Carries out such a note. The job only expires, because its count has to be locked last.
create or replace function eddy.forget_done(_queue int, _id text, _before bigint) returns void
language plpgsql as $$
declare
  _older bigint[] := array(select place from eddy.with_id(_queue, _id)
    where state = 'done' and coalesce(first_place, place) < _before);
begin
  update eddy.jobs set due_at = 0
  where place = any (array(select place from eddy.jobs where place = any (_older) for update skip locked));
  delete from eddy.seen where ctid = (select ctid from eddy.seen
    where queue = _queue and kind = 'ended' and id = _id for update skip locked);
end $$;

-- Call when an acked job with "unique" is remembered as done. The next one may be waiting already.
create or replace function eddy.forget_if_followed(_queue int, _id text) returns void language plpgsql as $$
begin
  perform eddy.forget_done(_queue, _id, ${NEVER})
  where exists (select from eddy.with_id(_queue, _id) where ${WAITS_AS_UNIQUE});
end $$;

-- Applies up to 1,024 acks of one lease that keep their jobs. Returns the jobs' new places.
create or replace function eddy.keep(_lease eddy.leases, _acks jsonb, _now bigint) returns bigint[]
language plpgsql as $$
declare
  _held bigint[] := array(select (a->>'place')::bigint from jsonb_array_elements(_acks) a);
  _first bigint := nextval('eddy.places');
  _places bigint[];
  _ids text[];
  _signalled bigint[];
  _unique text[];
  _older bigint[];
  _replaced int := 0;
begin
  with done as (
    update eddy.jobs j set state = 'done', lease = null, turn = null, error = null, ended_at = _now,
      wait_names = null, children = null,
      (place, due_at, result, saved, dedupe_ms) = (
        select _first + at, _now + (_acks->at->'keep'->>'forMs')::bigint, _acks->at->'keep'->>'result',
          coalesce(_acks->at->>'saved', case when _lease.has_appends then eddy.saved_text(j.place, j.saved) end,
            j.saved),
          case when j.dedupe_ms >= 0 then greatest(j.dedupe_ms, (_acks->at->>'keepIdMs')::bigint) else j.dedupe_ms end
        from (select array_position(_held, j.place) - 1 as at offset 0) a)
    where place = any (_held) and lease = _lease.n and state = 'held' returning place, id, signals, dedupe_ms
  )
  select coalesce(array_agg(place), '{}'), array_agg(id), array_agg(place) filter (where signals is not null),
    array_agg(id) filter (where dedupe_ms < 0)
  into _places, _ids, _signalled, _unique from done;
  -- An ack that comes again must not touch the appends of another lease.
  if _lease.has_appends and _places <> '{}' then
    delete from eddy.appends where place = any (array(select _held[p - _first + 1] from unnest(_places) p));
  end if;
  if _signalled is not null then
    update eddy.jobs set signals = null where place = any (_signalled);
    perform eddy.remember_ended(queue, id, _now) from eddy.jobs where place = any (_signalled);
  end if;
  _older := array(select o.place from unnest(_places, _ids) d (place, id), eddy.with_id(_lease.queue, d.id) o
    where o.state = 'done' and o.place < d.place);
  if _older <> '{}' then
    delete from eddy.jobs
    where place = any (array(select place from eddy.jobs where place = any (_older) for update skip locked));
    get diagnostics _replaced = row_count;
  end if;
  if _unique is not null then
    perform eddy.forget_if_followed(_lease.queue, id) from unnest(_unique) id;
  end if;
  perform eddy.count_kept(cardinality(_places) - _replaced);
  return _places;
end $$;

-- Deletes kept jobs whose time is over, then the oldest beyond _most, which may be null. Stores the count.
create or replace function eddy.trim_kept(_queue int, _most bigint, _now bigint) returns void
language plpgsql as $$
declare
  _count bigint;
  _deleted int;
begin
  delete from eddy.jobs where place = any (array(
    select place from ${expiredIn("_queue")} limit ${MAX_SWEPT} for update skip locked));
  get diagnostics _deleted = row_count;
  insert into eddy.kept as k (queue, jobs) values (_queue, ${CHANGE} - _deleted)
  on conflict (queue) do update set jobs = k.jobs + excluded.jobs returning jobs into _count;
  perform set_config('eddy.kept_change', '0', true);
  if _count > _most then
    -- Only the index jobs_ended has this order.
    delete from eddy.jobs where place = any (array(
      select place from eddy.jobs where queue = _queue and state in ('dead', 'done') and state >= 'done'
      order by state, place limit least(_count - _most, ${MAX_SWEPT}) for update skip locked));
    get diagnostics _deleted = row_count;
    update eddy.kept set jobs = jobs - _deleted where queue = _queue;
  end if;
end $$;
`;
