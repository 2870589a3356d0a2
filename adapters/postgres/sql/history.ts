import { MAX_HISTORY_ENTRIES, SUMMARIZE_EVERY } from "../../../src/broker.ts";
import { PLANS } from "./constants.ts";
import { OPEN_LEASES } from "./floors.ts";

/** A table of its own, because every call reads a queue's row in `queues`. */
export const HISTORY_TABLE = `
create table eddy.history (queue int primary key, entries text[] not null);
`;

/** Writing and reading a queue's history. */
export const HISTORY = `
-- Returns the entries if a summary is due. Call it last, so that the row's lock is short and cannot deadlock.
create or replace function eddy.write_history(_queue int, _write jsonb) returns text[] language plpgsql as $$
declare
  _replace jsonb := _write->'replace';
  _entries text[];
begin
  insert into eddy.history as h values (_queue, array[_write->>'add'])
  on conflict (queue) do update set entries = (
    case when starts_with(h.entries[1], _replace->>'ifStartsWith')
      then (_replace->>'by') || h.entries[(_replace->>'count')::int + 1:] else h.entries end
    || excluded.entries
  )[:${MAX_HISTORY_ENTRIES}]
  returning entries into _entries;
  return case when cardinality(_entries) % ${SUMMARIZE_EVERY} = 0 then _entries end;
end $$;

create or replace function eddy.overview(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues := (select q from eddy.queues q where name = _name);
  _now bigint := eddy.clock();
begin
  if _queue.n is null then
    reply := '{"sizes":{"ready":0,"delayed":0,"held":0,"dead":0,"paused":false},"history":[]}';
    return;
  end if;
  reply := json_strip_nulls(json_build_object(
    'sizes', eddy.sizes(_name, _args)::json,
    'history', coalesce((select entries from eddy.history where queue = _queue.n), '{}'),
    'jobOverdueMs', (select _now - min(due_at) from eddy.jobs
      where queue = _queue.n and state = 'delayed' and due_at <= _now
        and not exists (select from eddy.jobs where queue = _queue.n and state = 'ready')),
    'recordOverdueMs', (select _now - min(due_at) from eddy.records where queue = _queue.n and due_at <= _now),
    'leaseOverdueMs', (select _now - min(until) from eddy.leases l where ${OPEN_LEASES} and until <= _now
      and exists (select from eddy.jobs where place = any (l.places) and lease = l.n and state = 'held'))
  ));
end $$;
`;
