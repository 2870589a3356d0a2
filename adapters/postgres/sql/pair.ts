import { PLANS } from "./constants.ts";

/** Two requests in one statement. */
export const PAIR = `
-- Calls enqueue or exchange, and then another exchange. That one is left out if it fails or has to wait for a
-- lock, so it can neither harm the first call nor cause a deadlock. next_reply is null then.
create or replace function eddy.pair(_verb text, _name text, _args jsonb, _sent bytea, _next_name text,
  _next_args jsonb, _next_sent bytea, out reply text, out jobs text, out bodies bytea, out next_reply text,
  out next_jobs text, out next_bodies bytea) language plpgsql ${PLANS} as $$
declare
  _usual_commit text := current_setting('synchronous_commit');
  _usual_wait text := current_setting('lock_timeout');
  _first_commit text;
begin
  -- The second call usually delivers the first one's answers, so their receivers need not look for them.
  perform set_config('eddy.next_queue', _next_name, true);
  if _verb = 'enqueue' then reply := eddy.enqueue(_name, _args, _sent);
  else select * into reply, jobs, bodies from eddy.exchange(_name, _args, _sent);
  end if;
  _first_commit := current_setting('synchronous_commit');
  begin
    perform set_config('synchronous_commit', _usual_commit, true), set_config('lock_timeout', '1', true);
    select * into next_reply, next_jobs, next_bodies from eddy.exchange(_next_name, _next_args, _next_sent);
    perform set_config('lock_timeout', _usual_wait, true);
    -- The commit waits for the disk if either call needs that.
    if _first_commit <> 'off' then perform set_config('synchronous_commit', _first_commit, true); end if;
  exception when others then next_reply := null;
  end;
  perform pg_notify('eddy_wake', queue || ' ' || id) from eddy.messages where queue = _next_name and kind = 'answer';
end $$;
`;
