import { COMMIT_DURABLY, PLANS } from "./constants.ts";
import { HAS_MESSAGES } from "./messages.ts";
import { hasWatches } from "./watches.ts";

/** The whole saved text of the job `j`. */
export const SAVED_TEXT =
  "case when j.state = 'held' then eddy.saved_text(j.place, j.saved) else j.saved end";

/**
 * True if the job is held, and its text lacks the save that a verdict continues. The last append usually
 * decides. As a function in the database, this would cost a run about a tenth more.
 */
export function lacksSave(place: string, lease: string, continues: string): string {
  return `case when (select true from eddy.appends where place = ${place}
        and substr(part, 2) collate "C" >= ${continues} order by n desc limit 1) is null
      then (select lease = ${lease} and state = 'held' and not exists (
        select from unnest(string_to_array(saved, chr(10))) line where line collate "C" >= ${continues})
      from eddy.jobs where place = ${place}) end`;
}

/**
 * Texts that handlers save. Each append is a row of `appends`, because an update would write the whole text
 * again. Those rows exist only while the job is held.
 */
export const SAVED = `
create or replace function eddy.saved_text(_place bigint, _start text) returns text
language plpgsql stable as $$
begin
  return (select coalesce(coalesce(_start, '') || string_agg(part, '' order by n), _start)
    from eddy.appends where place = _place);
end $$;

-- Saves a text for each of these jobs. Those in _appended add it to their text.
create or replace function eddy.save_all(_lease eddy.leases, _places bigint[], _texts text[], _appended bigint[])
returns void language plpgsql as $$
declare _replaced bigint[];
begin
  if _appended <> '{}' then
    insert into eddy.appends (place, n, part) select place, nextval('eddy.places'), _texts[array_position(_places, place)]
    from eddy.jobs where place = any (_appended) and lease = _lease.n and state = 'held';
    if not _lease.has_appends then
      update eddy.leases set has_appends = true where queue = _lease.queue and id = _lease.id;
    end if;
  end if;
  if cardinality(_appended) = cardinality(_places) then return; end if;
  _replaced := case when _appended = '{}' then _places else array(select unnest(_places) except select unnest(_appended)) end;
  if _lease.has_appends then perform eddy.join_appends(_lease, _replaced); end if;
  update eddy.jobs set saved = greatest(saved collate "C", _texts[array_position(_places, place)])
  where place = any (_replaced) and lease = _lease.n;
end $$;

-- A shortcut for an exchange that only appends. Returns false and changes nothing if there is more to do, or
-- if a lease has ended or is locked. It waits for no lock, so it needs none on the queue.
create or replace function eddy.append(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _ids text[];
  _queue bigint;
  _leases bigint[];
  _have_appends boolean;
begin
  select min(queue), array_agg(id), array_agg(n), bool_and(has_appends)
  into _queue, _ids, _leases, _have_appends from (
    select queue, id, n, has_appends from eddy.leases
    where queue = (select n from eddy.queues where name = _name) and is_open and not ${HAS_MESSAGES}
      and id = any (array(select jsonb_array_elements_text(_args->'leases')))
    for update skip locked
  ) l;
  reply := 'false';
  if cardinality(_ids) is distinct from jsonb_array_length(_args->'leases') then return; end if;
  if exists (select from jsonb_array_elements(_args->'parts') p where p->>3 is not null
    and (select jsonb_array_length(signals::jsonb) from eddy.jobs where place = (p->>0)::bigint) > (p->>3)::int)
  then return; end if;
  if exists (select from jsonb_array_elements(_args->'parts') p where p->>4 is not null
    and ${lacksSave("(p->>0)::bigint", "_leases[array_position(_ids, p->>2)]", "(p->>4)")})
  then return; end if;
  ${COMMIT_DURABLY}
  insert into eddy.appends (place, n, part)
  select (p->>0)::bigint, nextval('eddy.places'), p->>1 from jsonb_array_elements(_args->'parts') p
  where (select lease = _leases[array_position(_ids, p->>2)] and state = 'held'
    from eddy.jobs where place = (p->>0)::bigint);
  if not _have_appends then
    update eddy.leases set has_appends = true where queue = _queue and id = any (_ids) and not has_appends;
  end if;
  if ${hasWatches("_queue", "true")} then
    perform eddy.report_held(_queue::int, p->>2, array_agg((p->>0)::bigint), 's')
    from jsonb_array_elements(_args->'parts') p group by p->>2;
  end if;
  reply := 'true';
end $$;

-- Moves the appends into the jobs' own rows. Call it before jobs leave their lease.
create or replace function eddy.join_appends(_lease eddy.leases, _places bigint[]) returns void
language plpgsql as $$
begin
  with parts as (
    delete from eddy.appends
    where place = any (array(select place from eddy.jobs where place = any (_places) and lease = _lease.n)) returning *
  ), texts as (select place, string_agg(part, '' order by n) as added from parts group by place)
  update eddy.jobs j set saved = coalesce(saved, '') || (select added from texts where place = j.place)
  where place = any (array(select place from texts));
end $$;
`;
