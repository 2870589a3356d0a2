/**
 * The version of the schema. Increase it with every change of the SQL, or existing databases keep their old
 * functions. A change of the tables also needs a step in `migration.ts`.
 */
export const SCHEMA_VERSION = 11;

/**
 * The version of the previous release. Its workers can use this schema during a deploy, and older ones refuse
 * to start. `eddy check` reads a schema of that version without upgrading it.
 */
export const OLDEST_COMPATIBLE = 10;

/** A time that never comes, in Unix milliseconds. JavaScript can hold it exactly. */
export const NEVER = Number.MAX_SAFE_INTEGER;

/**
 * Settings of the busiest functions. Postgres then plans each statement once per connection, and uses the
 * indexes. Otherwise it may plan for an empty table and read a full one.
 */
export const PLANS = `set enable_seqscan = off set enable_bitmapscan = off
  set plan_cache_mode = force_generic_plan set jit = off`;

/** Makes the commit wait for the disk, also where that is not the default. */
export const COMMIT_DURABLY = `if current_setting('synchronous_commit') = 'off' then
    perform set_config('synchronous_commit', 'on', true);
  end if;`;

/** The most expired rows of one table that a claim deletes. */
export const MAX_SWEPT = 10_000;
