import { MOVED_JOBS } from "./claim.ts";
import { NEVER, PLANS } from "./constants.ts";
import { ADDING_LOCK, OPEN_LEASES } from "./floors.ts";
import { SIGNALLING_LOCK } from "./signals.ts";

const SIZE = "octet_length(j.body) + octet_length(concat(j.headers, j.saved, j.signals, j.children))";

/**
 * Moving jobs to another queue. The jobs of a batch stay in `eddy.jobs`, but their `queue` is negative, so no
 * other function finds them. A lease without an end lists them.
 */
export const MOVING = `
-- Puts jobs of a state aside. Returns their places.
create or replace function eddy.put_aside(_queue eddy.queues, _state text, _most int, _bytes bigint, _now bigint)
returns bigint[] language plpgsql as $$
declare
  _places bigint[];
begin
  _places := array(
    select place from (
      select place, ordinality as n, sum(${SIZE}) over (order by ordinality) - (${SIZE}) as before
      from eddy.in_state(_queue, _state, _most, '', false, _now) with ordinality j
    ) j where before < _bytes order by n
  );
  -- A claim may have taken some meanwhile.
  _places := array(
    select j.place from unnest(_places) with ordinality p (place, n) join eddy.jobs j on j.place = p.place
    where j.state <> 'held' order by n for update of j skip locked
  );
  -- A job stays until it has its messages.
  _places := array(
    select j.place from unnest(_places) with ordinality p (place, n) join eddy.jobs j on j.place = p.place
    where j.id not in (select id from eddy.messages where queue = _queue.name) order by n
  );
  -- In the order of their ids, so that an enqueue does not wait for this.
  perform eddy.forget_id(j) from eddy.jobs j where place = any (_places) and dedupe_ms >= 0 order by id;
  perform eddy.count_delayed(_queue.n, -count(*) filter (where state = 'delayed')) from eddy.jobs
  where place = any (_places);
  update eddy.jobs set queue = -queue where place = any (_places);
  return _places;
end $$;

-- Returns the batch of jobs that are on their way. Deletes it if it has arrived, and makes the next one.
create or replace function eddy.move_out(_name text, _args jsonb, out reply text, out bodies bytea)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues;
  _now bigint := eddy.clock();
  _limit int := _args->>'limit';
  _places bigint[];
  _state text;
  _batch eddy.leases;
begin
  if _limit > 0 then perform pg_advisory_xact_lock(${SIGNALLING_LOCK}); end if;
  _queue := eddy.queue(_name);
  -- Another call waits here, and then finds the batch.
  perform pg_advisory_xact_lock(_queue.n, hashtext('move'));
  select * into _batch from eddy.leases where queue = -_queue.n;
  if _batch.id = _args->>'arrivedId' then
    delete from eddy.jobs where place = any (_batch.places);
    delete from eddy.leases where queue = -_queue.n;
    _batch := null;
  end if;
  if exists (select from eddy.leases where ${OPEN_LEASES} and until <= _now) then
    perform eddy.take_back(_queue, _now);
  end if;
  if _batch.id is null and _limit > 0 then
    if exists (select from eddy.messages where queue = _name) then
      perform from eddy.queues where n = _queue.n for no key update;
      loop exit when eddy.deliver(_name); end loop;
    end if;
    if _queue.is_serial then perform eddy.move_due(_queue, _now); end if;
    foreach _state in array array['ready', 'delayed', 'dead'] loop
      _places := eddy.put_aside(_queue, _state, _limit, (_args->>'maxBytes')::bigint, _now);
      exit when _places <> '{}';
    end loop;
    -- The next jobs of their keys.
    perform eddy.call_next(_queue, key, _now)
    from (select distinct key from eddy.jobs where place = any (_places) and key is not null) k;
    if _places <> '{}' then
      insert into eddy.leases (n, until, queue, id, places)
      values (0, ${NEVER}, -_queue.n, gen_random_uuid(), _places) returning * into _batch;
    end if;
  end if;
  if _batch.id is null then return; end if;
  select json_build_object('id', _batch.id, 'jobs', ${MOVED_JOBS}), string_agg(body, '') into reply, bodies
  from (
    select j.* from unnest(_batch.places) with ordinality p (place, n) join eddy.jobs j on j.place = p.place order by n
  ) j;
end $$;

-- Adds the jobs of a batch, unless it was added before. Returns how many.
create or replace function eddy.move_in(_name text, _args jsonb, _bodies bytea, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues := eddy.queue_to_fill(_name);
  _now bigint := eddy.clock();
  _place bigint;
  _taken int[] := '{}';
  _added int;
  _job eddy.new_job;
  _holder eddy.new_job;
  _moved jsonb;
  _is_other boolean;
begin
  insert into eddy.seen (queue, kind, id, until)
  values (_queue.n, 'batch', _args->>'id', _now + (_args->>'rememberMs')::bigint) on conflict do nothing;
  if not found then
    select n into reply from eddy.seen where queue = _queue.n and kind = 'batch' and id = _args->>'id';
    return;
  end if;
  -- In the order of their ids, so that an enqueue and this do not wait for each other.
  for _job in
    select * from jsonb_populate_recordset(null::eddy.new_job, _args->'jobs')
    where dedupe >= 0 and _args->'jobs'->at->>'died' is null order by id, at
  loop
    -- The jobs of this batch are not in the table yet.
    _is_other := case when (_job.id, _job.key <> _holder.key) = (_holder.id, true) then true
      else eddy.try_id(_queue.n, _job.id, _job.key, _now) end;
    if _is_other is null then _holder := _job;
    elsif _is_other then
      _moved := eddy.without_taken_id(_args->'jobs'->_job.at) - 'due' || jsonb_build_object('at', _job.at);
      _args := jsonb_set(_args, array['jobs', _job.at::text], _moved);
      _is_other := eddy.try_id(_queue.n, _moved->>'id', _job.key, _now);
    end if;
    if _is_other is not null then _taken := _taken || _job.at; end if;
  end loop;
  perform eddy.count_duplicates(_args->'jobs', _taken, _now);
  perform eddy.note_reused(_queue.n, id) from jsonb_to_recordset(_args->'jobs') j (at int, id text, dedupe bigint)
  where dedupe is not null and at <> all (_taken);
  perform pg_advisory_xact_lock_shared(${ADDING_LOCK});
  _place := nextval('eddy.places');
  insert into eddy.jobs (place, queue, state, due_at, turn, enqueued_at, level, is_text, id, key, headers, saved,
    dedupe_ms, attempts, error, ended_at, body, signals, wait_names, children)
  select _place + at, _queue.n,
    case when died is not null then 'dead' when due > _now then 'delayed' when key is null then 'ready' else 'line' end,
    case when due > _now then due end, case when key is not null and died is null and coalesce(due, 0) <= _now then 1 end,
    enqueued, level, is_text, id, key, headers, saved, dedupe, attempts, error, died,
    substr(_bodies, start + 1, size), signals, nullif(wait->'names', '[]'), nullif(wait->'children', '[]')
  from jsonb_to_recordset(_args->'jobs') j (at int, id text, level smallint, headers text, dedupe bigint, key text,
    saved text, is_text boolean, start int, size int, attempts int, enqueued bigint, due bigint, died bigint,
    error text, signals text, wait jsonb)
  where at <> all (_taken);
  get diagnostics _added = row_count;
  perform eddy.count_delayed(_queue.n, count(*) filter (where state = 'delayed')) from eddy.jobs
  where place between _place and _place + 1023;
  update eddy.seen set n = _added where queue = _queue.n and kind = 'batch' and id = _args->>'id';
  insert into eddy.new_in_line (queue, key, level, place) select queue, key, min(level), min(place)
  from eddy.jobs where place between _place and _place + 1023 and key is not null group by queue, key;
  perform eddy.announce(_queue);
  reply := _added;
end $$;
`;
