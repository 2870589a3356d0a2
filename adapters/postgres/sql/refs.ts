import { FOUND_JOBS } from "./claim.ts";
import { PLANS } from "./constants.ts";
import { DELIVER, UNLOCK } from "./manage.ts";

/** A subquery for the job `j` that `ref` names. `refOf` in `jobs.ts` makes the same text. */
const JOB_OF_REF = `(select j from (
      -- With the offset, the planner cannot choose an index of the whole queue.
      select j from eddy.jobs j where place = substring(ref from '^[0-9]{1,18}')::bigint offset 0
    ) in_place where (j).queue = _queue.n and (j).state not in ('done', 'cancelled')
      and ref = concat_ws('-', (j).place, eddy.state_of(j, _now), (j).attempts, (j).enqueued_at)) named`;

/** Finding and changing jobs by their refs. `src/port/refs.ts` has their rules. */
export const REFS = `
create or replace function eddy.find_refs(_name text, _args jsonb, out reply text, out bodies bytea)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues;
  _now bigint := eddy.clock();
begin
  _queue := eddy.queue_to_read(_name);
  ${DELIVER}
  -- One statement reads both tables, because another request may be delivering the signals.
  select ${FOUND_JOBS}, case when (_args->>'withBodies')::boolean then string_agg(body, '') end into reply, bodies
  from unnest(array(
    select eddy.with_posted(j, array(
      select m from eddy.messages m where queue = _name and id = (j).id and kind = 'signal'))
    from jsonb_array_elements_text(_args->'refs') with ordinality r (ref, n), lateral ${JOB_OF_REF} order by n
  )) j;
  ${UNLOCK}
end $$;

-- Changes the jobs of the first refs. Returns the number of refs that it has read, and those that it changed.
-- It waits for a job or a lease only while it has locked none, since workers lock theirs in any order.
-- So it stops before a later job that is locked, and the caller sends the rest again.
create or replace function eddy.change_refs(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues := eddy.queue(_name);
  _now bigint := eddy.clock();
  _deletes boolean := _args->>'action' = 'delete';
  _read int := jsonb_array_length(_args->'refs');
  _changed text[] := '{}';
  _jobs eddy.jobs[] := '{}';
  _listed record;
  _job eddy.jobs;
begin
  for _listed in select ref, n, j as job
    from jsonb_array_elements_text(_args->'refs') with ordinality r (ref, n), lateral ${JOB_OF_REF}
    where _deletes or eddy.state_of(j, _now) in ('delayed', 'dead') order by n
  loop
    if _changed = '{}' then
      _job := eddy.wait_and_lock(_listed.job);
      continue when _job.id is null;
    else
      _job := eddy.try_lock(_listed.job, true);
      if _job.id is null then
        _read := _listed.n - 1;
        exit;
      end if;
    end if;
    _jobs := _jobs || _job;
    _changed := _changed || _listed.ref;
  end loop;
  if _deletes then
    perform eddy.cancel_jobs(_queue, _jobs, _now, true);
    ${DELIVER}
  elsif _changed <> '{}' then perform eddy.revive(_queue, array(select place from unnest(_jobs)), _now);
  end if;
  reply := json_build_object('read', _read, 'changed', _changed);
end $$;
`;
