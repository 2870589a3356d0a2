/**
 * The limits of single keys. They are rows of `records` under the negative number of their queue. The rules of
 * a queue that has had one get the field `hasKeyLimits`. So other queues look nothing up, and the upgrade locks
 * no table.
 *
 * @module
 */
import { MAX_LIMITED_KEYS } from "../../../src/broker.ts";
import { COMMIT_DURABLY, PLANS } from "./constants.ts";
import { KEY_FLOORS, placesOfKey } from "./floors.ts";

export const HAS_KEY_LIMITS = "_queue.rules ? 'hasKeyLimits'";

/** The rules that the last worker brought. */
export const DECLARED_RULES = "coalesce(_queue.rules - 'hasKeyLimits', '{}')";

/** The rules for the jobs of `_key`, with its own limit. */
export const RULES_OF_KEY = `(case when ${HAS_KEY_LIMITS} then eddy.rules_of_key(_queue, _key)
    else _queue.rules->'perKey' end)`;

/** Brings forward the jobs that an earlier rate of their key has delayed. A condition may follow. */
export const APPLY_NEW_RATE = `update eddy.jobs
    set due_at = least(due_at, greatest(_now, ceil(eddy.paced_until(_queue, key))))
    where queue = _queue.n and state = 'delayed' and turn = 0 and is_paced`;

export const KEY_LIMITS = `
create or replace function eddy.rules_of_key(_queue eddy.queues, _key text) returns jsonb language plpgsql as $$
begin
  return coalesce(_queue.rules->'perKey', '{}')
    || coalesce((select value::jsonb from eddy.records where queue = -_queue.n and name = _key), '{}');
end $$;

-- Returns the ready jobs that a claim has chosen, without those beyond the limit of their key. These were ready
-- before it was lowered, and return to their key's line.
create or replace function eddy.within_key_limits(_queue eddy.queues, _places bigint[]) returns bigint[]
language plpgsql as $$
declare
  _key text;
  _own bigint[];
  _room bigint;
  _floors record;
  _place bigint;
begin
  if _queue.rules->'perKey'->'ordered' = 'true' then return _places; end if;
  for _key, _own in select key, array_agg(place order by level, place) from eddy.jobs
    where place = any (_places) and key is not null group by key
  loop
    _room := eddy.rules_of_key(_queue, _key)->>'running';
    continue when _room is null;
    ${KEY_FLOORS} into _floors;
    _room := _room - (select count(*) from (${placesOfKey(2, "_floors.in_turn")} limit _room) held);
    continue when _room >= cardinality(_own);
    foreach _place in array _own[_room + 1:] loop
      update eddy.jobs set state = 'line', turn = 1, place = nextval('eddy.places') where place = _place;
      _places := array_remove(_places, _place);
    end loop;
  end loop;
  return _places;
end $$;

-- Replaces or removes the limit of a key. Returns false if too many other keys have one.
create or replace function eddy.limit_key(_name text, _args jsonb, out reply text)
language plpgsql ${PLANS} as $$
declare
  _queue eddy.queues;
  _key text := _args->>'key';
  _now bigint;
begin
  select * into strict _queue from eddy.queues where name = _name for no key update;
  _now := eddy.clock();
  ${COMMIT_DURABLY}
  reply := 'true';
  delete from eddy.records where queue = -_queue.n and name = _key;
  if not found then
    if not _args ? 'limit' then return; end if;
    if (select count(*) from eddy.records where queue = -_queue.n) >= ${MAX_LIMITED_KEYS} then
      reply := 'false';
      return;
    end if;
  end if;
  if _args ? 'limit' then
    insert into eddy.records (queue, name, version, value) values (-_queue.n, _key, '', _args->>'limit');
  end if;
  -- Always a write, so that a transaction with an older snapshot cannot claim under the old limit.
  update eddy.queues set rules = coalesce(rules, '{}') || '{"hasKeyLimits": true}', is_serial = true,
    floor = case when is_serial then floor else 0 end
  where n = _queue.n returning * into _queue;
  ${APPLY_NEW_RATE} and key = _key;
  _queue := eddy.catch_up(_queue, _now);
  perform eddy.call_next(_queue, _key, _now);
  perform eddy.announce(_queue);
end $$;

create or replace function eddy.limited_keys(_name text, _args jsonb, out reply text)
language plpgsql stable ${PLANS} as $$
begin
  select coalesce(jsonb_agg(jsonb_build_object('key', name) || value::jsonb), '[]') into reply
  from eddy.records where queue = (select -n from eddy.queues where name = _name);
end $$;
`;
