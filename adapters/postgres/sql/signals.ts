/**
 * Signals and waits. `src/port/signals.ts` has their rules.
 *
 * Both are columns of the job, so its row lock orders a signal and a verdict that waits for it. A signal in a
 * caller's transaction must not keep that lock from workers, so it travels as a message. See `messages.ts`.
 *
 * @module
 */
import { ANY_SIGNAL, ENDED_KNOWN_MS, MOST_SIGNALS_LENGTH } from "../../../src/broker.ts";
import { COMMIT_DURABLY, NEVER, PLANS } from "./constants.ts";
import { REMEMBER_UNIQUE_MS, WAITS_AS_UNIQUE } from "./ids.ts";
import { ANY_URGENT, HAS_RATE } from "./urgent.ts";

/** The advisory lock that open transactions with signals share. A move waits for them. */
export const SIGNALLING_LOCK = "0, hashtext('eddy.signal ' || _name)";

/**
 * Returns the advisory lock with which such a transaction keeps a job from ending. Locks take the server's
 * memory, so after `MAX_ENDING_LOCKS` signals it takes the one with the empty id, which stands for all jobs.
 */
export function endingLock(id: string): string {
  return `hashtext('eddy.ending ' || _queue.name), hashtext(${id})`;
}
const MAX_ENDING_LOCKS = 200;

/** The states of a job that takes signals, in the order of `find`. */
export const NOT_DONE = "'{held,ready,delayed,dead}'";

/** `signals` is JSON too. As a text, it has a size that a claim can count without reading it. */
export const SIGNAL_COLUMNS = `
alter table eddy.jobs add signals text, add wait_names jsonb, add children jsonb;
`;

export const SIGNALS = `
-- Not in plain SQL, like names_of: Postgres cannot inline their queries, and would plan them at each call.
create or replace function eddy.length_of(_signals jsonb) returns bigint language plpgsql immutable as $$
begin
  return (select coalesce(sum(length(s->>0) + length(s->>1)), 0) from jsonb_array_elements(_signals) s);
end $$;

-- Returns the names of the signals after the first _seen.
create or replace function eddy.names_of(_signals jsonb, _seen int default 0) returns text[]
language plpgsql immutable as $$
begin
  return array(select s->>0 from jsonb_array_elements(_signals) with ordinality a (s, n) where n > _seen);
end $$;

-- True if a signal after the first _seen ends a wait for these names.
create or replace function eddy.ends_wait(_names jsonb, _signals jsonb, _seen int) returns boolean
language sql immutable as $$
  select _names ? '${ANY_SIGNAL}' and jsonb_array_length(_signals) > _seen or _names ?| eddy.names_of(_signals, _seen)
$$;

-- Returns the signals that a wait does not forget, or null.
create or replace function eddy.signals_after(_wait jsonb, _signals jsonb) returns text
language plpgsql immutable as $$
declare _forgets jsonb := (select jsonb_object_agg(name, true) from jsonb_array_elements_text(_wait->'forgets') name);
begin
  return (select jsonb_agg(s order by n) from jsonb_array_elements(_signals) with ordinality a (s, n)
    where n > (_wait->>'seen')::int or not _forgets ? (s->>0));
end $$;

-- Returns the names that end a job's present delay, or null.
create or replace function eddy.awaited(_job eddy.jobs, _now bigint) returns jsonb
language sql immutable as $$
  select case when _job.state = 'delayed' and _job.due_at > _now and _job.is_paced is not true
    then _job.wait_names end
$$;

-- Adds signals to a locked job. Makes the job ready if it waits for one of them, or notifies its worker.
create or replace function eddy.add_signals(_queue eddy.queues, _job eddy.jobs, _signals jsonb, _now bigint)
returns void language plpgsql as $$
begin
  update eddy.jobs set signals = coalesce(signals, '[]')::jsonb || _signals where place = _job.place;
  if ${HAS_RATE} and _signals @? ${ANY_URGENT} then
    insert into eddy.seen (queue, kind, id, until) values (_queue.n, 'urgent', _job.id, ${NEVER}) on conflict do nothing;
    perform eddy.announce(_queue);
  end if;
  if _job.state = 'held' then perform eddy.announce(_queue, _job.id);
  elsif eddy.ends_wait(eddy.awaited(_job, _now), _signals, 0) then
    perform eddy.revive(_queue, array[_job.place], _now);
  end if;
end $$;

-- Call when a job with signals was acked.
create or replace function eddy.remember_ended(_queue int, _id text, _now bigint) returns void
language plpgsql as $$
begin
  insert into eddy.seen (queue, kind, id, until) values (_queue, 'ended', _id, _now + ${ENDED_KNOWN_MS})
  on conflict (queue, kind, id) do update set until = excluded.until;
end $$;

-- Returns the job that gets a signal once the inbox is worked off. A parked job has no place.
create or replace function eddy.job_to_signal(_queue eddy.queues, _id text, _now bigint) returns eddy.jobs
language plpgsql as $$
declare
  _parked eddy.jobs;
  _job eddy.jobs;
begin
  -- In this order, because the parked job may be added in between.
  select _id, parked_at into _parked.id, _parked.enqueued_at from eddy.inbox
  where queue = _queue.name and job->>'id' = _id limit 1;
  _job := eddy.find_job(_queue, _id, ${NOT_DONE}, _now);
  if _job.id is null or _job.state = 'dead' and _parked.id is not null then return _parked; end if;
  if _job.state <> 'held' and exists (select from eddy.inbox where queue = _queue.name and replaces = _id)
  then
    return coalesce((select j from eddy.with_id(_queue.n, _id) j where ${WAITS_AS_UNIQUE}
      order by first_place desc nulls last limit 1), _job);
  end if;
  return _job;
end $$;

create or replace function eddy.signal(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _id text := _args->>'id';
  _new jsonb := jsonb_build_array(jsonb_build_array(_args->'name', _args->'value'));
  _now bigint := eddy.clock();
  _queue eddy.queues;
  _locked eddy.jobs;
  _job eddy.jobs;
  _posted eddy.messages[];
  _signals jsonb;
begin
  reply := '"unknown"';
  select * into _queue from eddy.queues where name = _name;
  if not found then return; end if;
  ${COMMIT_DURABLY}
  -- Senders of the same signal wait for each other here, before they lock anything that a worker needs.
  insert into eddy.seen (queue, kind, id, until)
  values (_queue.n, 'signal', concat(_id, '|', _args->>'name'), _now + ${REMEMBER_UNIQUE_MS})
  on conflict (queue, kind, id) do update set until = excluded.until;
  if _args ? 'isWithin' then
    perform pg_advisory_xact_lock_shared(${SIGNALLING_LOCK});
    if length(current_setting('eddy_local.signals', true)) >= ${MAX_ENDING_LOCKS} then
      perform pg_advisory_xact_lock(${endingLock("''")});
    else
      perform pg_advisory_xact_lock_shared(${endingLock("_id")}),
        set_config('eddy_local.signals', concat(current_setting('eddy_local.signals', true), '.'), true);
    end if;
  else
    _queue := eddy.queue(_name);
    _locked := eddy.lock_job(_queue, _id, ${NOT_DONE}, _now);
  end if;
  -- In this order, because the messages may be delivered in between.
  _posted := array(select m from eddy.messages m where queue = _name and id = _id and value is not null);
  _job := eddy.job_to_signal(_queue, _id, _now);
  if (_job.id is null or _job.state = 'dead')
    and exists (select from eddy.groups where target = _name and job_id = _id) then return; end if;
  if _job.id is null then
    if (eddy.find_job(_queue, _id, '{done}', _now)).id is not null
      or (select until from eddy.seen where queue = _queue.n and kind = 'ended' and id = _id) > _now
    then reply := '"ended"'; end if;
    return;
  end if;
  if _args ? 'isWithin' and current_setting('transaction_isolation') <> 'read committed' then
    -- Raises a serialization failure if the job may have ended since the snapshot. The exception drops the lock.
    begin
      perform from eddy.jobs where place = _job.place for key share;
      raise no_data_found;
    exception when no_data_found then null;
    end;
  end if;
  select coalesce(_job.signals, '[]')::jsonb || coalesce(jsonb_agg(jsonb_build_array(name, value)), '[]')
  into _signals from unnest(_posted) m where eddy.is_for(m, _job);
  if _args->>'name' = any (eddy.names_of(_signals)) then reply := '"repeated"';
  elsif _job.state = 'dead' and _args->'unlessDead' = 'true' then reply := '"dead"';
  elsif eddy.length_of(_signals || _new) > ${MOST_SIGNALS_LENGTH} - coalesce((_args->>'reserve')::int, 0)
  then reply := '"full"';
  else
    reply := '"delivered"';
    if _job.place = _locked.place and cardinality(_posted) = 0 then
      perform eddy.add_signals(_queue, _job, _new, _now);
    else
      insert into eddy.messages (queue, id, kind, name, value, sent_at)
      values (_name, _id, 'signal', _args->>'name', _args->>'value', greatest(_now, _job.enqueued_at));
      perform eddy.announce(_queue), eddy.announce(_queue, _id);
    end if;
  end if;
end $$;
`;
