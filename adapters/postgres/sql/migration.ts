import { CLAIM } from "./claim.ts";
import { VERSION } from "./constants.ts";
import { ENQUEUE } from "./enqueue.ts";
import { MANAGE } from "./manage.ts";
import { MOVING } from "./moving.ts";
import { SETTLE } from "./settle.ts";
import { TABLES } from "./tables.ts";
import { TURNS } from "./turns.ts";

/** The tables that version 4 adds or changes. Each needs a primary key, for logical replication. */
const TABLES_4 = `
alter table eddy.version replica identity full;
alter table eddy.new_in_line replica identity full;
alter table eddy.recent replica identity full;
`;

/** Supabase grants everything in `public` to the two roles of its web API. This takes Eddy's part back. */
const HIDE_FROM_SUPABASE_API = `
for _role in select rolname from pg_roles where rolname in ('anon', 'authenticated') and 'eddy' = 'public'
loop
  execute format('revoke all on eddy.version, eddy.queues, eddy.jobs, eddy.leases, eddy.seen,
    eddy.new_in_line, eddy.recent, eddy.places, eddy.queues_n_seq from %I', _role);
end loop;
`;

/**
 * Creates or upgrades the tables and functions. It is one statement, so it also works through poolers and
 * over HTTP. Other workers that run it at the same time wait, and then find nothing to do.
 */
export const MIGRATION = `do $eddy$
declare
  _version int;
  _role name;
begin
  perform pg_advisory_xact_lock(hashtext('eddy.migration'));
  if to_regnamespace('eddy') is null then create schema eddy; end if;
  if to_regclass('eddy.version') is null then
    create table eddy.version (n int not null);
    insert into eddy.version values (0);
  end if;
  select n into _version from eddy.version;
  if _version < 1 then
    ${TABLES}
  end if;
  if _version < 2 then
    ${HIDE_FROM_SUPABASE_API}
  end if;
  if _version < 4 then
    ${TABLES_4}
  end if;
  if _version < ${VERSION} then
    ${ENQUEUE}
    ${TURNS}
    ${CLAIM}
    ${SETTLE}
    ${MANAGE}
    ${MOVING}
    update eddy.version set n = ${VERSION};
  end if;
end $eddy$`;
