import { MAX_SWEPT, NEVER, PLANS } from "./constants.ts";
import { OPEN_LEASES } from "./floors.ts";
import { DECLARED_RULES } from "./key_limits.ts";
import { HAS_MESSAGES } from "./messages.ts";

/** Finding the queues with work. See `src/port/survey.ts`. It waits for no lock. */
export const SURVEY = `
create or replace function eddy.outlook(_name text, _asked jsonb, _now bigint) returns jsonb
language plpgsql as $$
declare
  _queue eddy.queues;
  _records jsonb;
  _due bigint;
begin
  select * into _queue from eddy.queues where name = _name;
  _records := eddy.record_summary(_queue, _now);
  if _queue.n is null or ${DECLARED_RULES} <> _asked->'rules'
    or _asked->'needsDueRecord' = 'true' and _records->'dueInMs' is null
    or _asked->>'digest' <> '' and starts_with(_records->>'version', (_asked->>'digest') || ':') is not true
  then return '{"kind": "unknown"}'; end if;
  select due_at into _due from eddy.jobs where queue = _queue.n and state = 'delayed' order by due_at limit 1;
  if _due <= _now or _records->'dueInMs' = '0' or ${HAS_MESSAGES}
    or exists (select from eddy.jobs where queue = _queue.n and state = 'ready')
    or exists (select from eddy.jobs where queue = _queue.n and turn = 1)
    or exists (select from eddy.inbox where queue = _name)
    or exists (select from eddy.leases where ${OPEN_LEASES})
    -- The batch of a move.
    or exists (select from eddy.leases where queue = -_queue.n)
  then return '{"kind": "busy"}'; end if;
  return jsonb_strip_nulls(jsonb_build_object('kind', 'idle', 'delayed', eddy.delayed(_queue.n, _now),
    'nextDueMs', least(case when _asked->>'digest' <> '' then (_records->>'dueInMs')::bigint end,
      case when _due is not null and _queue.paused_until <> ${NEVER}
        then greatest(_due, _queue.paused_until) - _now end)));
end $$;

-- Also deletes expired rows, because idle queues get no claim that would.
create or replace function eddy.survey(_queues jsonb, out outlooks text) language plpgsql ${PLANS} as $$
declare _now bigint := eddy.clock();
begin
  select coalesce(jsonb_agg(eddy.outlook(q->>'name', q, _now) order by n), '[]') into outlooks
  from jsonb_array_elements(_queues) with ordinality a (q, n);
  perform eddy.delete_expired(${MAX_SWEPT}, _now);
end $$;
`;
