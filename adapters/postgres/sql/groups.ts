/**
 * Groups. `src/port/groups.ts` has their rules.
 *
 * A request notes the events of its jobs in a setting of its transaction, and counts them at its end. So it
 * locks groups last and in the order of their names, and writes each one once for each kind of event.
 *
 * @module
 */
import { AFTER_HEADER, MEMBER_HEADER } from "../../../src/broker.ts";
import { REMEMBER_GROUP_MS } from "../../kit/remembered.ts";
import { COMMIT_DURABLY, PLANS } from "./constants.ts";

/** Returns SQL for a header's name. It splits "eddy", which the schema's name replaces. */
export function headerName(header: string): string {
  return `('${header.slice(0, 2)}' || '${header.slice(2)}')`;
}

/** Returns SQL for the text before a header's value. */
export function beforeValueOf(header: string): string {
  return `('"' || ${headerName(header)} || '":"')`;
}

/** True if the column `headers` belongs to a member. */
export const IS_MEMBER = `strpos(headers, ${beforeValueOf(MEMBER_HEADER)}) > 0`;

/** True if the transaction has noted events that are not counted yet. */
export const HAS_GROUP_EVENTS = "current_setting('eddy.group_events', true) <> ''";

/** `job` and `body` are the pending job as `add` takes it. `source` is the `NewGroup` as JSON. */
export const GROUP_TABLES = `
create table eddy.groups (
  created_at bigint not null,
  size int not null,
  done int not null,
  dead int not null,
  cancelled int not null,
  expired int not null,
  queue text not null,
  id text collate "C" not null,
  on_dead text not null,
  on_cancelled text not null,
  moving text,
  outer_group text,
  target text not null,
  job_id text not null,
  job jsonb not null,
  body bytea not null,
  source text not null,
  primary key (queue, id)
);

create index pending_jobs on eddy.groups (target, job_id);

-- In these versions, the counter of a group expired after 30 days.
update eddy.seen set until = until + ${REMEMBER_GROUP_MS} where kind = 'group';
`;

export const GROUPS = `
create or replace function eddy.note_event(_membership text, _event text) returns void language plpgsql as $$
begin
  if _membership <> '' then
    perform set_config('eddy.group_events',
      concat(current_setting('eddy.group_events', true), _membership, '|', _event, ' '), true);
  end if;
end $$;

-- Notes what happened to the job with these headers, if it is a member.
create or replace function eddy.note_member(_headers text, _event text) returns void language sql as $$
  select eddy.note_event(split_part(split_part(_headers, ${beforeValueOf(MEMBER_HEADER)}, 2), '"', 1), _event)
$$;

-- The same for a job that is cancelled or cleared.
create or replace function eddy.note_deleted(_job eddy.jobs) returns void language sql as $$
  select eddy.note_member(_job.headers, case when _job.state = 'dead' then 'discarded' else 'cancelled' end)
  where _job.state <> 'done'
$$;

-- Counts the members among some new jobs as done, because they are plain duplicates.
create or replace function eddy.count_duplicates(_jobs jsonb, _taken int[], _now bigint) returns void
language plpgsql as $$
begin
  perform eddy.note_member(headers, 'done') from jsonb_to_recordset(_jobs) j (at int, headers text)
  where ${IS_MEMBER} and at = any (_taken) and -1 - at <> all (_taken);
  if found then perform eddy.update_groups(_now); end if;
end $$;

-- Counts the noted events. A group that ends may note one for its outer group.
create or replace function eddy.update_groups(_now bigint) returns void language plpgsql ${PLANS} as $$
declare _events text[];
begin
  while ${HAS_GROUP_EVENTS} loop
    _events := string_to_array(rtrim(current_setting('eddy.group_events')), ' ');
    perform set_config('eddy.group_events', '', true);
    perform eddy.count_event(queue, id, event, times::int, _now) from (
      select split_part(e, '|', 1), split_part(e, '|', 2), split_part(e, '|', 5), count(*)
      from unnest(_events) e group by 1, 2, 3 order by 1, 2, 3
    ) sorted (queue, id, event, times);
  end loop;
end $$;

create or replace function eddy.count_event(_queue text, _id text, _event text, _times int, _now bigint)
returns void language plpgsql as $$
declare _group eddy.groups;
begin
  update eddy.groups set
    size = size + _times * (coalesce(substring(_event from '[0-9]+')::int, 1) - 1),
    done = done + _times * (_event = 'done')::int,
    dead = dead + _times * ((_event = 'dead')::int - (_event in ('revived', 'discarded'))::int),
    cancelled = cancelled + _times * (_event in ('cancelled', 'discarded'))::int,
    expired = expired + _times * (_event = 'expired')::int
  where queue = _queue and id = _id and (_event, on_dead) <> ('discarded', 'continue')
  returning * into _group;
  if not found then return; end if;
  if _group.dead > 0 and _group.on_dead = 'cancel' or _group.cancelled > 0 and _group.on_cancelled = 'cancel'
  then perform eddy.cancel_group(_group);
  elsif eddy.is_complete(_group) then perform eddy.complete_group(_group, _now);
  end if;
end $$;

create or replace function eddy.is_complete(_group eddy.groups) returns boolean language sql immutable as $$
  select _group.done + _group.cancelled + _group.expired + _group.dead * (_group.on_dead = 'continue')::int
    >= _group.size
$$;

-- This and the next function need the group's lock.
create or replace function eddy.cancel_group(_group eddy.groups) returns void language plpgsql as $$
begin
  delete from eddy.groups where queue = _group.queue and id = _group.id;
  perform eddy.note_reused(n, _group.job_id) from eddy.queues
  where name = _group.target and _group.job->>'dedupe' is not null and not exists (
    select from eddy.with_id(n, _group.job_id) where state = 'done' and key <> _group.job->>'key');
  perform eddy.note_event(_group.outer_group, 'cancelled');
end $$;

create or replace function eddy.complete_group(_group eddy.groups, _now bigint) returns void
language plpgsql as $$
declare
  _after text := ${beforeValueOf(AFTER_HEADER)};
  _counts text := concat_ws(',', _group.size, _group.done, _group.dead, _group.cancelled, _group.expired);
  _headers jsonb := jsonb_build_object('headers', replace(_group.job->>'headers', _after, _after || _counts));
begin
  if _group.moving is not null then return; end if;
  ${COMMIT_DURABLY}
  delete from eddy.groups where queue = _group.queue and id = _group.id;
  perform eddy.add_or_park(_group.target, _group.job || _headers, _group.body, _now);
  if _group.job->>'dedupe' = '-1' then perform eddy.note_event(_group.outer_group, 'done'); end if;
end $$;

-- Creates a queue, unless another transaction is doing so.
create or replace function eddy.try_create(_name text) returns void
language plpgsql set lock_timeout = 1 as $$
begin
  perform eddy.queue_to_fill(_name);
exception when lock_not_available then
  null;
end $$;

create or replace function eddy.open_group(_queue text, _new jsonb, _bodies bytea, _now bigint) returns void
language plpgsql as $$
declare _group eddy.groups := jsonb_populate_record(null::eddy.groups, _new);
begin
  _group.queue := _queue;
  _group.created_at := _now;
  _group.body := substr(_bodies, (_group.job->>'start')::int + 1, (_group.job->>'size')::int);
  _group.job := _group.job || '{"start": 0}';
  insert into eddy.groups values (_group.*) on conflict do nothing;
  -- Only a queue that exists can be asked for its pending jobs.
  perform eddy.try_create(_group.target);
end $$;

-- Does what find_job does. A pending job comes before one that has ended.
create or replace function eddy.find_job_or_pending(_queue eddy.queues, _id text, _states text[], _now bigint)
returns eddy.jobs language plpgsql as $$
declare
  _pending eddy.jobs;
  _job eddy.jobs;
begin
  -- In this order, because the group may complete in between.
  select j.* into _pending
  from eddy.groups g, jsonb_populate_record(null::eddy.jobs, job || jsonb_build_object(
    'state', 'delayed', 'attempts', 0, 'enqueued_at', created_at, 'body', g.body)) j
  where target = _queue.name and job_id = _id and 'delayed' = any (_states) limit 1;
  _job := eddy.find_job(_queue, _id, _states, _now);
  if _pending.id is null or _job.state not in ('dead', 'done') then return _job; end if;
  return _pending;
end $$;

-- Cancels a pending job or runs it now, unless an unfinished job has its id. Returns true if it did.
create or replace function eddy.change_pending(_queue eddy.queues, _id text, _is_cancel boolean, _now bigint)
returns boolean language plpgsql as $$
declare _group eddy.groups;
begin
  select * into _group from eddy.groups where target = _queue.name and job_id = _id
    and (eddy.find_job(_queue, _id, '{ready,delayed,held}', _now)).id is null limit 1 for update;
  if not found then return false; end if;
  if _is_cancel then perform eddy.cancel_group(_group);
  else perform eddy.complete_group(_group, _now);
  end if;
  perform eddy.update_groups(_now);
  return true;
end $$;

create or replace function eddy.change_group(_name text, _args jsonb, _bodies bytea, out reply text)
language plpgsql ${PLANS} as $$
declare
  _now bigint := eddy.clock();
  _more eddy.groups := jsonb_populate_record(null::eddy.groups, _args->'counts');
  _group eddy.groups;
begin
  ${COMMIT_DURABLY}
  select * into _group from eddy.groups where queue = _name and id = _args->>'id' for update;
  reply := to_json(found);
  case _args->>'kind'
    when 'open' then perform eddy.open_group(_name, _args->'group', _bodies, _now);
    when 'cancel' then perform eddy.cancel_group(_group);
    when 'forget' then delete from eddy.groups where queue = _name and id = _group.id;
    when 'leave' then update eddy.groups set moving = 'out' where queue = _name and id = _group.id;
    when 'arrive' then
      update eddy.groups set moving = null, size = size + _more.size, done = done + _more.done,
        dead = dead + _more.dead, cancelled = cancelled + _more.cancelled, expired = expired + _more.expired
      where queue = _name and id = _group.id and moving = 'in' returning * into _group;
      if eddy.is_complete(_group) then perform eddy.complete_group(_group, _now); end if;
  end case;
  perform eddy.update_groups(_now);
end $$;

create or replace function eddy.list_groups(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
begin
  select coalesce(json_agg(json_build_array(source, concat_ws(',', size, done, dead, cancelled, expired),
    moving, created_at) order by id), '[]') into reply
  from (
    select * from eddy.groups where queue = _name and id = _args->>'id'
    union all
    (select * from eddy.groups where queue = _name and id > _args->>'after'
      order by id limit (_args->>'limit')::int)
  ) found_groups;
end $$;
`;
