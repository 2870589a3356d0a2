/**
 * Jobs that an urgent signal lets past the rates. See `URGENT` in `src/port/signals.ts`.
 *
 * A row of the kind `urgent` in `seen` names each of them. An index of `jobs` would slow down every other job.
 * All of this happens under the queue's lock.
 *
 * @module
 */
import { URGENT } from "../../../src/broker.ts";
import { RULES_OF_KEY } from "./key_limits.ts";

/** True if the queue or one of its keys may have a rate. */
export const HAS_RATE = "(_queue.rules ?| '{rate,hasKeyLimits}' or _queue.rules->'perKey' ? 'rate')";
/** A JSON path that matches a list of signals with an urgent one. */
export const ANY_URGENT = `'$[*][1] ? (@ starts with "${URGENT}")'`;

const MARKS = "eddy.seen s where s.queue = _queue.n and s.kind = 'urgent'";

export const URGENT_JOBS = `
-- True if as many jobs of the key are held as may run.
create or replace function eddy.is_key_full(_queue eddy.queues, _key text) returns boolean language plpgsql as $$
declare _rules jsonb := ${RULES_OF_KEY};
begin
  return (select count(*) from eddy.jobs where queue = _queue.n and turn = 2 and key = _key)
    >= (case when _rules->'ordered' = 'true' then 1 else (_rules->>'running')::bigint end) is true;
end $$;

-- Takes an urgent job, if one may run. Otherwise returns when the first one is due. Call it before a claim takes
-- other jobs.
create or replace function eddy.take_urgent(_queue eddy.queues, _lease bigint, _now bigint,
  out places bigint[], out next_at bigint) language plpgsql as $$
declare
  _id text;
  _job eddy.jobs;
begin
  for _id in select id from ${MARKS} loop
    select * into _job from eddy.with_id(_queue.n, _id) where state in ('ready', 'delayed', 'line', 'held')
      and signals::jsonb @? ${ANY_URGENT};
    if not found then _job := eddy.find_job(_queue, _id, '{held}', _now); end if;
    if _job.id is null then delete from ${MARKS} and id = _id;
    elsif _job.state = 'held' then
      -- It may run in the place of the job that was up next.
      update eddy.jobs set state = 'line', turn = 1, place = nextval('eddy.places')
      where queue = _queue.n and turn = 0 and key = _job.key and state = 'ready' and eddy.is_key_full(_queue, key);
    elsif _job.state = 'delayed' and _job.is_paced is not true then next_at := least(next_at, _job.due_at);
    else
      continue when _job.state = 'line' and _queue.rules->'perKey'->'ordered' = 'true';
      continue when eddy.is_key_full(_queue, _job.key);
      exit when _queue.rules ? 'running' and eddy.held(_queue, true) >= (_queue.rules->>'running')::bigint;
      -- Its old place may be below the floors.
      update eddy.jobs set place = nextval('eddy.places'), state = 'held', lease = _lease, attempts = attempts + 1,
        due_at = null, turn = case when key is not null then 2 end
      where place = _job.place returning array[place], _now into places, next_at;
      if _job.state = 'delayed' then perform eddy.count_delayed(_queue.n, -1); end if;
      if _job.key is not null then perform eddy.call_next(_queue, _job.key, _now); end if;
      return;
    end if;
  end loop;
end $$;
`;
