/**
 * Messages between jobs. A parent that locked its child could deadlock with the child, which answers. So a
 * sender only adds a row to `messages`, and delivering is a separate step that waits for no job or lease:
 *
 * - A request delivers after it has locked its own leases and jobs, and before it claims or reads.
 * - It needs the lock of the receiving queue. Only a claim or a move waits for that, and for its own queue.
 * - If a job is locked or parked, all its messages stay for a later request, so they keep their order.
 * - Answers and signals wait for a request to their queue. Any request delivers the other kinds, because they
 *   may cause further messages, and their queue may have no worker.
 *
 * @module
 */
import { GONE, MOST_SIGNALS_LENGTH, PARENT_HEADER, TOO_LARGE } from "../../../src/broker.ts";
import { PLANS } from "./constants.ts";
import { beforeValueOf, headerName } from "./groups.ts";
import { SAME_ID } from "./ids.ts";
import { NOT_DONE } from "./signals.ts";

/** The most jobs that get their messages in one request. */
const MAX_RECEIVERS = 2_000;

/** How soon a worker tries again to deliver to a locked job, in milliseconds. */
export const REDELIVER_MS = 100;

/** True if a request to the queue `_name` has messages to deliver. */
export const HAS_MESSAGES = `(exists (select from eddy.messages where queue = _name)
  or exists (select from eddy.messages where value is null))`;

/** `name` is the sender's id, or the name of a signal. Only answers and signals have a `value`. */
export const MESSAGE_TABLE = `
create table eddy.messages (
  n bigint not null default nextval('eddy.places'),
  sent_at bigint,
  queue text not null,
  id text not null,
  kind text not null,
  sender_queue text,
  name text not null,
  value text,
  primary key (queue, id, n)
);

create index messages_for_anyone on eddy.messages (queue) where value is null;
`;

export const MESSAGES = `
-- Sends a message from the job that _queue and _id name.
create or replace function eddy.post(_queue text, _id text, _message jsonb) returns void
language plpgsql as $$
begin
  insert into eddy.messages (queue, id, kind, value, sender_queue, name)
  values (_message->>'queue', _message->>'id', _message->>'kind', _message->>'value', _queue, _id);
  perform pg_notify('eddy_wake', _message->>'queue' || ' ');
  -- A worker that holds the job may have no room to claim, so waking it is not enough. Also see eddy.pair.
  if _message->>'kind' = 'answer' and _message->>'queue' is distinct from current_setting('eddy.next_queue', true) then
    perform pg_notify('eddy_wake', concat(_message->>'queue', ' ', _message->>'id'));
  end if;
end $$;

create or replace function eddy.gone(_queue text, _id text) returns jsonb language sql stable as $$
  select jsonb_build_object('queue', _queue, 'id', _id, 'kind', 'answer', 'value', '${GONE}')
$$;

-- Call when a job was cancelled, cleared or replaced. Cancels its children, and answers its parent.
-- The cancels name no queue to answer to, because a later job may have this one's id by then.
create or replace function eddy.notify_family(_job eddy.jobs, _answers boolean default true) returns void
language plpgsql as $$
declare _parent text[];
begin
  if _job.children is not null then
    perform eddy.post(null, _job.id, c || '{"kind": "cancel"}') from jsonb_array_elements(_job.children) c;
  end if;
  if _answers and strpos(_job.headers, ${beforeValueOf(PARENT_HEADER)}) > 0 then
    _parent := string_to_array(_job.headers::jsonb->>${headerName(PARENT_HEADER)}, '|');
    if _parent[2] <> '' then perform eddy.post(null, _job.id, eddy.gone(_parent[1], _parent[2])); end if;
  end if;
end $$;

-- False if the message is a signal for an earlier job with the same id.
create or replace function eddy.is_for(_message eddy.messages, _job eddy.jobs) returns boolean
language sql immutable as $$
  select _message.kind <> 'signal'
    or _job.enqueued_at <= _message.sent_at and coalesce(_job.first_place, 0) < _message.n
$$;

-- Carries out the messages for one locked job. _job is null if the job is absent or done.
create or replace function eddy.receive(_queue eddy.queues, _job eddy.jobs, _messages eddy.messages[],
  _now bigint) returns void language plpgsql as $$
declare
  _length bigint := eddy.length_of(_job.signals::jsonb);
  _added jsonb[];
  _is_revived boolean := false;
  _m eddy.messages;
begin
  foreach _m in array _messages loop
    if _m.kind in ('check', 'revive') then
      _is_revived := _is_revived or _m.kind = 'revive' and _job.state = 'dead';
      if _job.id is null or _job.state = 'dead' and not _is_revived then
        perform eddy.post(_m.queue, _m.id, eddy.gone(_m.sender_queue, _m.name));
      end if;
    elsif _job.id is null then
      -- The sender was told "delivered", so a repeat must not fail.
      if _m.kind = 'signal' and _queue.n is not null then
        perform eddy.remember_ended(_queue.n, _m.id, _now);
      end if;
    elsif _m.kind = 'cancel' then
      perform eddy.cancel_jobs(_queue, array[_job], _now, _m.sender_queue is not null);
      _job := null;
    elsif eddy.is_for(_m, _job) then
      if _m.kind = 'answer' and _length + length(_m.name || _m.value) > ${2 * MOST_SIGNALS_LENGTH} then
        _m.value := '${TOO_LARGE}';
      end if;
      _length := _length + length(_m.name || _m.value);
      _added := array_append(_added, jsonb_build_array(_m.name, _m.value));
    end if;
  end loop;
  if _job.id is null then return; end if;
  if _added is not null then perform eddy.add_signals(_queue, _job, to_jsonb(_added), _now); end if;
  if _is_revived then perform eddy.revive(_queue, array[_job.place], _now); end if;
end $$;

-- Locks a job, unless another request has locked or changed it.
create or replace function eddy.try_lock(_job eddy.jobs, _with_lease boolean) returns eddy.jobs
language plpgsql as $$
begin
  if _with_lease and _job.lease is not null then
    perform from eddy.leases where queue = _job.queue and n = _job.lease and is_open for update skip locked;
    if not found then return null; end if;
  end if;
  select * into _job from eddy.jobs where place = _job.place
    and (queue, state, lease) is not distinct from (_job.queue, _job.state, _job.lease)
  for update skip locked;
  return _job;
end $$;

-- Returns the job for the first of these messages, and the messages to give it now. If several jobs have the
-- id, an answer is for the one that lists its sender as a child.
create or replace function eddy.receiver(_queue eddy.queues, _id text, inout numbers bigint[], _now bigint,
  out job eddy.jobs) language plpgsql as $$
declare
  _jobs eddy.jobs[] := array(select j from ${SAME_ID} where (j).state not in ('done', 'cancelled'));
  _answers bigint[];
begin
  job := _jobs[1];
  if cardinality(_jobs) < 2 then return; end if;
  foreach job in array _jobs loop
    _answers := array(select n from eddy.messages
      where queue = _queue.name and id = _id and n = any (numbers) and kind = 'answer'
        and name in (select c->>'id' from jsonb_array_elements(job.children) c));
    if numbers[1] = any (_answers) then
      numbers := _answers;
      return;
    end if;
  end loop;
  job := eddy.find_job(_queue, _id, ${NOT_DONE}, _now);
  numbers := numbers[:1];
end $$;

-- Delivers the messages of up to _most jobs of a queue, which need not exist. Returns the number of jobs.
create or replace function eddy.deliver_to(_name text, _most int, _now bigint) returns int
language plpgsql as $$
declare
  _queue eddy.queues;
  _to record;
  _next record;
  _job eddy.jobs;
  _messages eddy.messages[];
  _count int := 0;
begin
  select * into _queue from eddy.queues where name = _name for no key update skip locked;
  if found then _queue := eddy.catch_up(_queue, _now); end if;
  for _to in select id, array_agg(n order by n) as numbers, bool_or(kind = 'cancel') as cancels,
      id in (select job->>'id' from eddy.inbox where queue = _name) as is_parked,
      id in (select replaces from eddy.inbox where queue = _name) as is_replaced
    from eddy.messages
    where queue = _name and (_queue.n is not null or not exists (select from eddy.queues where name = _name))
    group by id order by min(n)
  loop
    exit when _count = _most;
    _next := eddy.receiver(_queue, _to.id, _to.numbers, _now);
    _job := _next.job;
    continue when _to.is_replaced or _to.is_parked and (_job.id is null or _job.state = 'dead');
    if _job.id is not null then
      _job := eddy.try_lock(_job, _to.cancels);
      continue when _job.id is null;
    end if;
    with taken as (
      delete from eddy.messages m where ctid = any (array(select ctid from eddy.messages
        where queue = _name and id = _to.id and n = any (_next.numbers) for update skip locked)) returning m
    )
    select array_agg(m order by (m).n) into _messages from taken;
    continue when _messages is null;
    perform eddy.receive(_queue, _job, _messages, _now);
    _count := _count + 1;
  end loop;
  return _count;
end $$;

-- Delivers messages, and those that they cause. Returns false if it stopped early, and this queue has some left.
-- The lock timeout prevents a deadlock. Even "skip locked" can wait, if a row changes hands at that instant,
-- and the row's new holder may be waiting for the queue that this function has locked.
create or replace function eddy.deliver(_name text) returns boolean
language plpgsql ${PLANS} set lock_timeout = '500ms' as $$
declare
  _now bigint := eddy.clock();
  _left int := ${MAX_RECEIVERS};
  _before int;
  _to text;
begin
  loop
    _before := _left;
    for _to in (select queue from eddy.messages where queue = _name limit 1)
      union all select distinct queue from eddy.messages where value is null and queue <> _name
    loop
      _left := _left - eddy.deliver_to(_to, _left, _now);
      if _left = 0 then return not exists (select from eddy.messages where queue = _name); end if;
    end loop;
    if _left = _before then return true; end if;
  end loop;
exception when lock_not_available then
  return not exists (select from eddy.messages where queue = _name);
end $$;
`;
