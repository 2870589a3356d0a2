/** The tables of version 1. `adapters/postgres/mod.ts` explains them. */
export const TABLES = `
create sequence eddy.places increment 1024;

create table eddy.queues (
  n int generated always as identity primary key,
  name text not null unique,
  paused_until bigint not null default 0,
  normal_passed int not null default 0,
  low_passed int not null default 0,
  is_serial boolean not null default false,
  memo text,
  rules jsonb
);

create table eddy.jobs (
  place bigint primary key,
  enqueued_at bigint not null,
  due_at bigint,
  ended_at bigint,
  dedupe_ms bigint,
  lease bigint,
  queue int not null,
  attempts int not null default 0,
  level smallint not null,
  turn smallint,
  suspect boolean not null default false,
  is_text boolean not null,
  state text not null,
  id text not null,
  key text,
  headers text,
  saved text,
  error text,
  result text,
  body bytea not null
);

create index jobs_ready on eddy.jobs (queue, level, place) where state = 'ready';
create index jobs_delayed on eddy.jobs (queue, due_at, place) where state = 'delayed';
create index jobs_ended on eddy.jobs (queue, state, place) where state in ('dead', 'done');
create index jobs_ids on eddy.jobs (queue, id) where dedupe_ms is not null or state = 'done';
create index jobs_turns on eddy.jobs (queue, turn, key, place) where turn is not null;

create table eddy.leases (
  n bigint not null,
  until bigint not null,
  queue int not null,
  is_open boolean not null default true,
  id text not null,
  places bigint[] not null default '{}',
  lost bigint[] not null default '{}',
  cancelled text[],
  primary key (queue, id)
) with (toast_tuple_target = 8160);

create index lease_ends on eddy.leases (queue, until) where is_open;

create table eddy.seen (
  until bigint not null,
  n double precision not null default 0,
  queue int not null,
  kind text not null,
  id text not null,
  duplicates int[],
  primary key (queue, kind, id)
);

create index seen_ends on eddy.seen (until);

create table eddy.new_in_line (
  queue int not null,
  key text not null
);

create index new_in_line_queue on eddy.new_in_line (queue);

create table eddy.recent (
  queue int not null,
  until bigint not null,
  jobs int not null
);

create index recent_ends on eddy.recent (queue, until);

create type eddy.new_job as (
  at int, id text, level smallint, delay bigint, headers text, dedupe bigint, latest boolean, key text,
  saved text, is_text boolean, start int, size int
);
`;

/** The changes of version 4. For logical replication, a table needs a primary key or a replica identity. */
export const TABLES_4 = `
alter table eddy.recent replica identity full;

alter table eddy.queues add floor bigint not null default 0, add swept_at bigint not null default 0;

-- first_place orders the jobs of a unique id. is_paced is true if the rate of its key delays the job.
alter table eddy.jobs add first_place bigint, add is_paced boolean;
drop index eddy.jobs_ids;
create index jobs_ids on eddy.jobs (id text_pattern_ops) where lease is null or dedupe_ms is not null;
create index jobs_expiry on eddy.jobs (queue, due_at) where state = 'done';

alter table eddy.leases add has_appends boolean not null default false, add id_hashes int[];
drop index eddy.lease_ends;
create index leases_open on eddy.leases (queue, n, until) where is_open;

-- For the pace of a key: its last claim, and the interval of the rate at that time.
alter table eddy.seen add claimed_at bigint, add interval_ms double precision;

alter table eddy.new_in_line replica identity full,
  add level smallint not null default 1, add place bigint not null default 0;
drop index eddy.new_in_line_queue;
create index new_in_line_order on eddy.new_in_line (queue, level, place);

-- A row has a parked job, or an id whose jobs with a first_place below n are replaced.
create table eddy.inbox (
  n bigint not null,
  due_at bigint not null default 0,
  parked_at bigint,
  queue text not null,
  replaces text,
  job jsonb,
  body bytea,
  primary key (queue, due_at, n)
);

create table eddy.appends (
  place bigint not null,
  n bigint not null,
  part text not null,
  primary key (place, n)
);

create table eddy.kept (
  jobs bigint not null,
  queue int primary key
);

create table eddy.key_floors (
  n bigint not null,
  in_line bigint not null,
  in_turn bigint not null,
  until bigint not null,
  queue int not null,
  key text not null,
  primary key (queue, key, n)
);

create index key_floor_ends on eddy.key_floors (until);
`;

/** Converts the rows of versions 1 to 3, and drops the functions that version 4 no longer has. */
export const UPGRADE_TO_4 = `
insert into eddy.kept (queue, jobs) select queue, count(*) from eddy.jobs where state = 'done' group by queue;

-- Jobs with "unique" are no longer counted.
update eddy.seen s set n = s.n - u.jobs, until = case when s.n > u.jobs then until else 0 end from (
  select queue, id, count(*) as jobs from eddy.jobs
  where dedupe_ms < 0 and state in ('ready', 'delayed', 'line') group by queue, id
) u where (s.queue, s.kind, s.id) = (u.queue, 'job', u.id);

update eddy.seen set claimed_at = eddy.clock(), interval_ms = 'infinity' where kind = 'pace';
update eddy.jobs j set is_paced = true from eddy.seen s
where j.turn = 0 and j.state = 'delayed' and (s.queue, s.kind, s.id) = (j.queue, 'pace', j.key)
  and j.due_at = ceil(s.n);

drop function eddy.ended, eddy.hold_id, eddy.take_id, eddy.close_lease, eddy.held, eddy.room;
`;
