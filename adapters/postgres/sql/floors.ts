/**
 * Floors keep queues with keys or rules fast beside an old snapshot. Postgres cannot remove dead rows then,
 * and each index scan would read past all finished jobs. Scans start at a floor instead:
 *
 * - No ready or held job, open lease or row of `new_in_line` is below `queues.floor`.
 * - No job that waits in its key's line is below `key_floors.in_line`, and none in turn is below `in_turn`.
 *
 * A floor that is too low only costs time. A job that becomes ready or joins a line needs a new place.
 *
 * The queries here write `x between v and v` and sort by `x`. With `x = v`, the planner could also get their
 * order from the primary key, which has the jobs of all queues and states.
 *
 * @module
 */

/** Floors are raised once in about this many jobs. */
const JOBS_PER_RAISE = 16;
/** The floors of a key are deleted this long after they were raised, in milliseconds. */
const REMEMBER_MS = 600_000;

/** The advisory lock that transactions share from before they draw places for new jobs. */
export const ADDING_LOCK = "-_queue.n, hashtext('eddy.add')";

/** A condition for the open leases of `_queue`. */
export const OPEN_LEASES = "queue = _queue.n and is_open and n >= _queue.floor";

/** The floors of `_key`. The index has the newest version of the row last, so no dead one is read. */
export const KEY_FLOORS = `select ctid, in_line, in_turn from eddy.key_floors
  where queue = _queue.n and key = _key order by n desc limit 1`;

/** Returns the end of a query for the ready jobs of a level, oldest first. */
export function readyAt(level: string): string {
  return `eddy.jobs j where queue = _queue.n and state = 'ready' and level between ${level} and ${level}
    and place >= _queue.floor and (key is null or _queue.is_serial) order by level, place`;
}

/** The place of the first ready job of each level. */
export const FIRST_READY = `generate_series(0, 2) l, lateral (select place from ${readyAt("l")} limit 1) r`;

/** Returns a query for the places of the jobs of `_key` with this `turn`, oldest first. */
export function placesOfKey(turn: 0 | 1 | 2, floor: string): string {
  return `select place from eddy.jobs where queue = _queue.n and turn = ${turn} and key between _key and _key
    and place >= coalesce(${floor}, 0) order by key, place`;
}

/** Returns a query for the oldest rows of a level in `new_in_line`. */
export function newInLine(level: string, limit: number): string {
  return `select ctid, place from eddy.new_in_line
    where queue = _queue.n and level = ${level} and place >= _queue.floor order by place limit ${limit}`;
}

export const FLOORS = `
-- Call after a claim under the queue's lock. Sometimes raises the floors of the queue and of the jobs' keys.
create or replace function eddy.raise_floors(_queue eddy.queues, _places bigint[], _now bigint) returns void
language plpgsql as $$
declare
  _sample bigint[] := array(select p from unnest(_places) p where random() * ${JOBS_PER_RAISE} < 1);
  _top bigint;
  _key text;
  _old record;
  _in_line bigint;
begin
  if _sample = '{}' and _queue.floor > 0 then return; end if;
  -- Otherwise there may be new jobs that this transaction cannot see.
  if current_setting('transaction_isolation') <> 'read committed'
    or not pg_try_advisory_xact_lock(${ADDING_LOCK}) then return; end if;
  _top := least(nextval('eddy.places'),
    (select min(place) from generate_series(0, 2) l, lateral (${newInLine("l", 1)}) k));
  update eddy.queues set floor = least(_top, (select min(place) from ${FIRST_READY}),
    (select min(least(n, p)) from eddy.leases, unnest(places) p where ${OPEN_LEASES}))
  where n = _queue.n;
  for _key in select distinct key from eddy.jobs where place = any (_sample) and key is not null loop
    ${KEY_FLOORS} into _old;
    _in_line := least(_top, (${placesOfKey(1, "_old.in_line")} limit 1));
    delete from eddy.key_floors where ctid = _old.ctid;
    insert into eddy.key_floors (n, until, queue, key, in_line, in_turn)
    values (nextval('eddy.places'), _now + ${REMEMBER_MS}, _queue.n, _key, _in_line, least(_top,
      (${placesOfKey(0, "_old.in_turn")} limit 1), (${placesOfKey(2, "_old.in_turn")} limit 1)));
  end loop;
end $$;
`;
