/**
 * The number of delayed jobs. Each idle drain reports it, and should not read all sleeping jobs for that.
 * Every change adds a row to `delay_counts`, so that no request waits for another. Sweeps sum up the rows.
 *
 * @module
 */

/** Fewer delayed jobs than this are counted one by one, which is also right after changes by other SQL. */
const MAX_COUNTED = 1_000;

export const DELAY_TABLE = `
create table eddy.delay_counts (queue int not null, jobs int not null);
alter table eddy.delay_counts replica identity full;
create index delay_counts_queue on eddy.delay_counts (queue);

insert into eddy.delay_counts
select queue, count(*) from eddy.jobs where state = 'delayed' and queue > 0 group by queue;
`;

export const DELAYED = `
-- Call when jobs enter or leave the state "delayed".
create or replace function eddy.count_delayed(_queue int, _change bigint) returns void language plpgsql as $$
begin
  if _change <> 0 then insert into eddy.delay_counts values (_queue, _change); end if;
end $$;

-- Returns the number of jobs that are not due yet.
create or replace function eddy.delayed(_queue int, _now bigint) returns bigint language plpgsql stable as $$
declare _jobs bigint;
begin
  select count(*) into _jobs from (select from eddy.jobs
    where queue = _queue and state = 'delayed' and due_at > _now order by due_at limit ${MAX_COUNTED}) j;
  if _jobs < ${MAX_COUNTED} then return _jobs; end if;
  return greatest(_jobs, (select sum(jobs) from eddy.delay_counts where queue = _queue)
    - (select count(*) from eddy.jobs where queue = _queue and state = 'delayed' and due_at <= _now));
end $$;

-- Replaces a queue's rows by their sum. Needs the queue's lock.
create or replace function eddy.sum_delayed(_queue int) returns void language plpgsql as $$
begin
  if not exists (select from eddy.delay_counts where queue = _queue offset 1) then return; end if;
  with parts as (delete from eddy.delay_counts where queue = _queue returning jobs)
  insert into eddy.delay_counts select _queue, sum(jobs) from parts having sum(jobs) <> 0;
end $$;

-- Corrects the sums, in case someone has changed jobs with SQL of their own.
create or replace function eddy.recount_delayed() returns void language plpgsql as $$
begin
  if not pg_try_advisory_xact_lock(0, hashtext('eddy.recount')) then return; end if;
  perform eddy.count_delayed(n, (select count(*) from eddy.jobs where queue = n and state = 'delayed')
    - (select coalesce(sum(jobs), 0) from eddy.delay_counts where queue = n)) from eddy.queues;
end $$;
`;
