import { MAIN_RECORD, MAX_RECORDS, MAX_RECORDS_LENGTH } from "../../../src/broker.ts";
import { COMMIT_DURABLY, NEVER, PLANS } from "./constants.ts";

export const RECORD_TABLE = `
alter table eddy.queues add column has_records boolean not null default false;

create table eddy.records (
  due_at bigint,
  queue int not null,
  name text collate "C" not null,
  version text not null,
  value text not null,
  primary key (queue, name)
);

create index records_due on eddy.records (queue, due_at) where due_at is not null;
`;

/** Reading and writing records. */
export const RECORDS = `
create or replace function eddy.read_records(_name text, _query jsonb, out reply text)
language plpgsql stable ${PLANS} as $$
declare
  _queue int := (select n from eddy.queues where name = _name);
  _now bigint := eddy.clock();
  _kind text := _query->>'kind';
  _most int := least((_query->>'limit')::int, ${MAX_RECORDS});
  _names text[];
begin
  if _kind = 'named' then
    _names := array(select jsonb_array_elements_text(_query->'names'));
  elsif _kind = 'due' then
    _names := array(select name from eddy.records where queue = _queue and due_at <= _now
      order by due_at limit _most + 1);
  else
    _names := array(select name from eddy.records
      where queue = _queue and name > _query->>'after' and name < _query->>'before'
      order by name limit _most + 1);
  end if;
  select json_build_object('hasMore', _kind <> 'named' and count(*) < cardinality(_names), 'records',
    coalesce(json_agg(json_build_object('name', name, 'version', version, 'value', value) order by at), '[]'))
  into reply from (
    select r.*, at, sum(octet_length(value)) over (order by at) - octet_length(value) as start
    from unnest(_names) with ordinality wanted (name, at),
      lateral (select * from eddy.records where queue = _queue and name = wanted.name limit 1) r
  ) page where _kind = 'named' or at <= _most and start < ${MAX_RECORDS_LENGTH};
end $$;

-- Locks records in the order of their names. Call it after everything that may wait for a job, a lease or an id.
-- With _checks, it raises check_violation if a record does not have its "ifVersion".
create or replace function eddy.put_records(_queue eddy.queues, _writes jsonb, _checks boolean, _now bigint)
returns void language plpgsql as $$
declare
  _write jsonb;
  _is_new boolean;
begin
  if not _queue.has_records then update eddy.queues set has_records = true where n = _queue.n; end if;
  for _write in select w from jsonb_array_elements(_writes) with ordinality a (w, n)
    order by w->>'name' collate "C", n
  loop
    _is_new := _checks and not _write ? 'ifVersion';
    if _checks and not _is_new then
      perform from eddy.records
      where queue = _queue.n and name = _write->>'name' and version = _write->>'ifVersion' for update;
      if not found then raise check_violation; end if;
    end if;
    if _write ? 'value' then
      insert into eddy.records (due_at, queue, name, version, value)
      values (_now + (_write->>'dueInMs')::bigint, _queue.n, _write->>'name', _write->>'version', _write->>'value')
      on conflict (queue, name) do update
      set due_at = excluded.due_at, version = excluded.version, value = excluded.value where not _is_new;
      if not found then raise check_violation; end if;
    elsif not _is_new then delete from eddy.records where queue = _queue.n and name = _write->>'name';
    end if;
  end loop;
end $$;

create or replace function eddy.write_records(_name text, _args jsonb, _bodies bytea, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues := eddy.queue_to_fill(_name);
  _now bigint := eddy.clock();
begin
  -- Row locks would not cover records that do not exist yet. No lease has an id with a space.
  perform pg_advisory_xact_lock(_queue.n, hashtext('all records'));
  reply := 'false';
  if exists (
    select from jsonb_array_elements(_args->'writes') w where w->>'ifVersion'
      is distinct from (select version from eddy.records where queue = _queue.n and name = w->>'name')
  ) then return; end if;
  ${COMMIT_DURABLY}
  begin
    if _args->'jobs' <> '[]' then perform eddy.add_follow_ups(_queue, _args->'jobs', _bodies, _now); end if;
    -- A verdict does not take the lock above, so the versions are checked again.
    perform eddy.put_records(_queue, _args->'writes', true, _now);
  exception when check_violation then
    return;
  end;
  perform eddy.announce(_queue);
  reply := 'true';
end $$;

create or replace function eddy.record_summary(_queue eddy.queues, _now bigint) returns jsonb
language plpgsql as $$
begin
  return nullif(jsonb_strip_nulls(jsonb_build_object(
    'version', (select version from eddy.records where queue = _queue.n and name = '${MAIN_RECORD}'),
    'dueInMs', (select greatest(due_at, _queue.paused_until, _now) - _now from eddy.records
      where queue = _queue.n and due_at is not null and _queue.paused_until <> ${NEVER}
      order by due_at limit 1))), '{}');
end $$;
`;
