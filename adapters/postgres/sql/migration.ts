import { CLAIM } from "./claim.ts";
import { SCHEMA_VERSION } from "./constants.ts";
import { DELAY_TABLE, DELAYED } from "./delayed.ts";
import { ENQUEUE } from "./enqueue.ts";
import { FLOORS } from "./floors.ts";
import { GROUP_TABLES, GROUPS } from "./groups.ts";
import { HISTORY, HISTORY_TABLE } from "./history.ts";
import { ID_KEY_COLUMN, IDS } from "./ids.ts";
import { INBOX } from "./inbox.ts";
import { KEPT } from "./kept.ts";
import { KEY_LIMITS } from "./key_limits.ts";
import { MANAGE } from "./manage.ts";
import { MESSAGE_TABLE, MESSAGES } from "./messages.ts";
import { MOVING } from "./moving.ts";
import { PAIR } from "./pair.ts";
import { RECORD_TABLE, RECORDS } from "./records.ts";
import { REFS } from "./refs.ts";
import { SAVED } from "./saved.ts";
import { SETTLE } from "./settle.ts";
import { SIGNAL_COLUMNS, SIGNALS } from "./signals.ts";
import { SURVEY } from "./survey.ts";
import { TABLES, TABLES_4, UPGRADE_TO_4 } from "./tables.ts";
import { TIDY } from "./tidy.ts";
import { TURNS } from "./turns.ts";
import { URGENT_JOBS } from "./urgent.ts";
import { WATCHES } from "./watches.ts";

/** All tables that version 4 adds or changes. */
const STEP_4 = [TABLES_4, GROUP_TABLES, HISTORY_TABLE, RECORD_TABLE].join("");
const STEP_5 = SIGNAL_COLUMNS + MESSAGE_TABLE + DELAY_TABLE;

/**
 * Locks the tables. Workers queue up behind a waiting lock, so while a long transaction is in the way, this
 * gives up and lets them work before it tries again. Only the owner gets past the first statement.
 */
const LOCK_TABLES = `
declare
  _ms int := 100;
  _before text := current_setting('lock_timeout');
begin
  loop
    begin
      perform set_config('lock_timeout', _ms::text, true);
      alter table eddy.version replica identity full;
      lock eddy.queues, eddy.seen, eddy.leases, eddy.jobs, eddy.new_in_line, eddy.recent;
      exit;
    exception when lock_not_available or deadlock_detected then
      perform pg_sleep(_ms * 0.003);
      _ms := least(_ms + 100, 2000);
    end;
  end loop;
  perform set_config('lock_timeout', _before, true);
end;
`;

/** Returns statements that give each role the rights on a step's new tables that it has on `jobs`. */
function shareTablesOf(step: string): string {
  const tables = step.match(/(?<=create table )eddy\.\w+/g)?.join(", ");
  return `${hideFromSupabaseApi(`${tables}`)}
for _role, _right in
  select case when grantee = 0 then 'public' else pg_get_userbyid(grantee) end, privilege_type
  from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))) where oid = 'eddy.jobs'::regclass
loop
  continue when _role = current_user;
  execute format('grant %s on ${tables} to %I', _right, _role);
end loop;`;
}

/** Supabase grants everything in `public` to the two roles of its web API. This takes Eddy's part back. */
function hideFromSupabaseApi(tables: string): string {
  return `
for _role in select rolname from pg_roles where rolname in ('anon', 'authenticated') and 'eddy' = 'public'
loop
  execute format('revoke all on ${tables} from %I', _role);
end loop;`;
}

/**
 * Creates or upgrades the tables and functions. It is one statement, so it also works through poolers and
 * over HTTP. Other workers that run it at the same time wait, and then find nothing to do.
 */
export const MIGRATION = `do $eddy$
declare
  _version int;
  _role name;
  _right text;
  _function regprocedure;
begin
  perform pg_advisory_xact_lock(hashtext('eddy.migration'));
  if to_regnamespace('eddy') is null then create schema eddy; end if;
  if to_regclass('eddy.version') is null then
    create table eddy.version (n int not null);
    insert into eddy.version values (0);
  end if;
  -- With the lock, a serializable transaction fails if another one has upgraded the schema meanwhile.
  select n into _version from eddy.version for update;
  if _version < 1 then
    ${TABLES}
  end if;
  if _version < 2 then
    ${hideFromSupabaseApi(`eddy.version, eddy.queues, eddy.jobs, eddy.leases, eddy.seen, eddy.new_in_line,
      eddy.recent, eddy.places, eddy.queues_n_seq`)}
  end if;
  if _version < 11 then
    ${LOCK_TABLES}
  end if;
  if _version < 4 then
    ${STEP_4}
    if _version > 0 then
      ${UPGRADE_TO_4}
    end if;
    ${shareTablesOf(STEP_4)}
  end if;
  if _version < 5 then
    ${STEP_5}
    ${shareTablesOf(STEP_5)}
  end if;
  if _version < 6 and to_regproc('eddy.keep_all') is not null then
    drop function eddy.keep_all, eddy.save;
  end if;
  if _version < 11 then
    ${ID_KEY_COLUMN}
  end if;
  if _version < ${SCHEMA_VERSION} then
    ${IDS}
    ${DELAYED}
    ${ENQUEUE}
    ${INBOX}
    ${FLOORS}
    ${TURNS}
    ${KEY_LIMITS}
    ${GROUPS}
    ${SIGNALS}
    ${MESSAGES}
    ${URGENT_JOBS}
    ${CLAIM}
    ${SAVED}
    ${KEPT}
    ${SETTLE}
    ${PAIR}
    ${TIDY}
    ${MANAGE}
    ${REFS}
    ${MOVING}
    ${HISTORY}
    ${RECORDS}
    ${WATCHES}
    ${SURVEY}
    update eddy.version set n = ${SCHEMA_VERSION};
  end if;
end $eddy$`;
