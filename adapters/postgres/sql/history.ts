import { MAX_HISTORY_ENTRIES, SUMMARIZE_EVERY } from "../../../src/broker.ts";
import { NEVER } from "./constants.ts";

/** A queue's history is one row of `seen`. In `queues`, every call would read it. */
export const HISTORY = `
-- Returns the entries if a summary is due. Call it last, so that the row's lock is short and cannot deadlock.
create or replace function eddy.write_history(_queue int, _write jsonb) returns text[] language plpgsql as $$
declare
  _replace jsonb := _write->'replace';
  _entries text[];
begin
  insert into eddy.seen as s (queue, kind, id, until, entries)
  values (_queue, 'history', '', ${NEVER}, array[_write->>'add'])
  on conflict (queue, kind, id) do update set entries = (
    case when starts_with(s.entries[1], _replace->>'ifStartsWith')
      then (_replace->>'by') || s.entries[(_replace->>'count')::int + 1:] else s.entries end
    || excluded.entries
  )[:${MAX_HISTORY_ENTRIES}]
  returning entries into _entries;
  return case when cardinality(_entries) % ${SUMMARIZE_EVERY} = 0 then _entries end;
end $$;

create or replace function eddy.overview(_name text, _args jsonb, out reply text) language plpgsql as $$
declare _queue int := (select n from eddy.queues where name = _name);
begin
  if _queue is null then
    reply := '{"sizes":{"ready":0,"delayed":0,"held":0,"dead":0,"paused":false},"history":[]}';
    return;
  end if;
  reply := json_build_object('sizes', eddy.sizes(_name, _args)::json, 'history', coalesce(
    (select entries from eddy.seen where queue = _queue and kind = 'history' and id = ''), '{}'));
end $$;
`;
