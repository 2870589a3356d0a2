import { REMEMBER_LEASE_MS } from "../../kit/remembered.ts";
import { MAX_SWEPT, PLANS } from "./constants.ts";
import { expiredIn } from "./kept.ts";

/** The time between two sweeps by the claims of one queue, in milliseconds. */
export const SWEEP_MS = 60_000;

/** Returns a statement that deletes up to `most` rows. It skips locked ones, which a producer may hold. */
function deleteSome(table: string, condition: string, most: string | number): string {
  return `delete from eddy.${table} where ctid = any (array(
    select ctid from eddy.${table} where ${condition} limit ${most} for update skip locked))`;
}

const OLD_LEASES = `not is_open and until <= _now - ${REMEMBER_LEASE_MS}`;

/** Deleting what was remembered for long enough. */
export const TIDY = `
-- Deletes expired rows of all queues, also of those that have no worker. _most may be null.
create or replace function eddy.delete_expired(_most int, _now bigint) returns void language plpgsql as $$
declare _queue int;
begin
  ${deleteSome("seen", "until <= _now", "_most")};
  ${deleteSome("key_floors", "until <= _now", "_most")};
  for _queue in select queue from eddy.kept k
    where (select true from ${expiredIn("k.queue")} limit 1) for update skip locked
  loop
    perform eddy.trim_kept(_queue, null, _now);
  end loop;
end $$;

-- Deletes a queue's expired results now. Returns true if more may be left.
create or replace function eddy.purge(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues := eddy.queue(_name);
  _now bigint := eddy.clock();
  _count int := (select count(*) from (select from ${expiredIn("_queue.n")} limit ${MAX_SWEPT}) expired);
begin
  if _count > 0 then perform eddy.trim_kept(_queue.n, null, _now); end if;
  reply := to_json(_count = ${MAX_SWEPT});
end $$;

-- Claims call this by the clock, so that a quiet database is cleaned too. The floor is found anew, in case
-- someone has put a job below it.
create or replace function eddy.sweep(_queue eddy.queues, _now bigint) returns void language plpgsql as $$
begin
  perform from eddy.queues where n = _queue.n and swept_at = _queue.swept_at for no key update skip locked;
  if not found then return; end if;
  update eddy.queues set swept_at = _now, floor = 0 where n = _queue.n;
  ${deleteSome("leases", `queue = _queue.n and ${OLD_LEASES}`, MAX_SWEPT)};
  perform eddy.sum_delayed(_queue.n);
  perform eddy.delete_expired(${MAX_SWEPT}, _now);
end $$;

-- Busy workers call this before a vacuum. Returns false while another worker runs one.
create or replace function eddy.tidy() returns boolean language plpgsql ${PLANS} as $$
declare
  _now bigint := eddy.clock();
  _queue int;
begin
  ${deleteSome("leases", OLD_LEASES, "all")};
  -- Someone may have deleted kept jobs with SQL of their own. Counting locks nothing, unless that is so.
  for _queue in select queue from eddy.kept k
    where jobs <> (select count(*) from eddy.jobs where queue = k.queue and state = 'done')
    for update skip locked
  loop
    update eddy.kept set jobs = (select count(*) from eddy.jobs where queue = _queue and state = 'done')
    where queue = _queue;
  end loop;
  perform eddy.recount_delayed();
  perform eddy.delete_expired(null, _now);
  return not exists (select from pg_stat_progress_vacuum where datname = current_database());
end $$;
`;
