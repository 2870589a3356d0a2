/**
 * The dashboard: its frame, and which page is shown.
 *
 * @module
 */

import { type JSX, render } from "preact";
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { type Access, AccessContext, useIsReader } from "./access.ts";
import { get, hasToken, partitionsOf, refresh, setLive, setToken, usePolled } from "./api.ts";
import { useIsAsleep } from "./attention.ts";
import { addSample, type Board, boardOf, type Sample } from "./board.ts";
import { jobFilterOf } from "./job_filter.ts";
import { ApiPage } from "./pages/api.tsx";
import { DrainsPage } from "./pages/drains.tsx";
import { FindPage } from "./pages/find.tsx";
import { JobPage } from "./pages/job.tsx";
import { PartitionsPage } from "./pages/partitions.tsx";
import { QueuePage } from "./pages/queue.tsx";
import { QueuesPage } from "./pages/queue_list.tsx";
import { RunsPage } from "./pages/run_list.tsx";
import { SchedulesPage } from "./pages/schedules.tsx";
import { SignInPage } from "./pages/sign_in.tsx";
import type { RangeProps } from "./parts/chart.tsx";
import { Questions } from "./parts/dialog.tsx";
import { Icon, Logo } from "./parts/icon.tsx";
import { MAY_BE_PARTITION, PartitionBar, usePartition } from "./parts/partition.tsx";
import { queuePoll } from "./queue_poll.ts";
import { go, linkTo, type Route, useRoute } from "./route.ts";
import { isDark, switchTheme } from "./theme.ts";

const QUEUES_POLL_MS = 2_000;
const ACCESS_POLL_MS = 60_000;

function App(): JSX.Element | null {
  const access = usePolled<Access>("v1/access", ACCESS_POLL_MS);
  // Without a token, the first response says whether one is needed.
  const isKnown = hasToken() || access.data !== undefined;
  const [minutes, setMinutes] = useState(60);
  const read = useMemo(() => queuePoll(get, minutes), [minutes]);
  const { data, error } = usePolled(isKnown ? "v1/queues" : undefined, QUEUES_POLL_MS, read);
  const samples = useRef<readonly Sample[]>([]);
  useMemo(() => {
    if (data !== undefined) samples.current = addSample(samples.current, data.queues, Date.now());
  }, [data]);
  const board = useMemo(
    () => data && { ...data, ...boardOf(data.queues, samples.current, data.history, Date.now()) },
    [data],
  );

  const problem = access.error ?? error;
  if (problem?.status === 401) return <SignInPage refusal={problem} />;
  // A slow partition still shows its name and the way back.
  if (board === undefined && problem === undefined && !(isKnown && MAY_BE_PARTITION)) return null;
  const partitions = partitionsOf(error);
  return (
    <AccessContext.Provider value={access.data}>
      <Frame
        board={partitions ? undefined : board}
        partitions={partitions}
        problem={(partitions ? access.error : problem)?.message}
        range={{ minutes, onChange: setMinutes }}
      />
      <Questions queues={data?.queues ?? []} />
    </AccessContext.Provider>
  );
}

const PAGES = [
  ["", "Queues"],
  ["runs", "Runs"],
  ["schedules", "Schedules"],
  ["drains", "Drains"],
  ["api", "API"],
] as const;

interface FrameProps {
  readonly board: Board | undefined;
  /** The names of all partitions, if the page is their overview. */
  readonly partitions: readonly string[] | undefined;
  readonly problem: string | undefined;
  readonly range: RangeProps;
}

function Frame({ board, partitions, problem, range }: FrameProps) {
  const isOverview = partitions !== undefined;
  const partition = usePartition(isOverview);
  // All partitions together are polled as often as a single one on its own page.
  const everyMs = QUEUES_POLL_MS * (partitions?.length ?? 1);
  const route = useRoute();
  const isAsleep = useIsAsleep();
  const [section = ""] = route.path;
  const main = useRef<HTMLElement>(null);
  const place = route.path.join("/");
  const isFirst = useRef(true);

  useEffect(() => {
    document.title = [...route.path.slice(1).reverse(), partition ?? [], "Eddy"].flat().join(" · ");
  }, [place, partition]);

  // Each page begins at its heading, also for screen readers.
  useEffect(() => {
    if (!isFirst.current) {
      scrollTo(0, 0);
      main.current?.querySelector("h1")?.focus({ preventScroll: true });
    }
    isFirst.current = false;
  }, [place]);

  return (
    <>
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to the page
      </button>
      {partition !== undefined && <PartitionBar label={partition} />}
      <header class="top">
        <a class="home" href={linkTo([])} aria-label="Eddy, all queues">
          <Logo /> Eddy
        </a>
        {!isOverview && (
          <nav aria-label="Pages">
            {PAGES.map(([path, label]) => (
              <a
                key={path}
                href={linkTo(path === "" ? [] : [path])}
                aria-current={path === section || (path === "" && section === "queues") ? "page" : undefined}
              >
                {label}
              </a>
            ))}
          </nav>
        )}
        {!isOverview && <Finder board={board} />}
        <Switches everyMs={everyMs} />
      </header>
      <main ref={main} id="main" tabIndex={-1}>
        {isAsleep && (
          <p class="problem" role="status">
            Updates have stopped, because nobody is using this page. Move the pointer or press a key to go on.
          </p>
        )}
        {problem !== undefined && (
          <p class="problem" role="alert">
            {problem}
          </p>
        )}
        {isOverview && <PartitionsPage names={partitions} everyMs={everyMs} />}
        {board !== undefined && (
          <Page board={board} route={route} range={range} isStale={problem !== undefined} />
        )}
      </main>
    </>
  );
}

interface PageProps {
  readonly board: Board;
  readonly route: Route;
  readonly range: RangeProps;
  readonly isStale: boolean;
}

function Page({ board, route: { path, query }, range, isStale }: PageProps) {
  const search = query.get("search")?.trim() ?? "";
  const [section, name = "", tab = "", id] = path;
  const served = board.queues.filter((one) => one.served !== false);
  const names = served.map(({ queue }) => queue);
  if (section === undefined) return <QueuesPage board={board} range={range} isStale={isStale} />;
  if (section === "runs" && tab !== "") return <JobPage key={`${name}/${tab}`} queue={name} id={tab} />;
  if (section === "runs") return <RunsPage query={query} queues={names} />;
  if (section === "schedules") return <SchedulesPage queues={served} />;
  if (section === "drains") return <DrainsPage board={board} />;
  if (section === "api") return <ApiPage queue={names[0]} />;
  if (section === "find") return <FindPage key={search} queues={served} text={search} />;
  const queue = section === "queues" ? board.queues.find((one) => one.queue === name) : undefined;
  if (queue === undefined)
    return (
      <>
        <h1 tabIndex={-1}>There is nothing here</h1>
        <p>
          <a href={linkTo([])}>See all queues</a>
        </p>
      </>
    );
  if (tab === "jobs" && id !== undefined) return <JobPage key={`${name}/${id}`} queue={name} id={id} />;
  return (
    <QueuePage key={name} board={board} range={range} queue={queue} tab={tab} filter={jobFilterOf(query)} />
  );
}

/** Goes to a queue, or finds runs and jobs. `/` leads here from everywhere. */
function Finder({ board }: { readonly board: Board | undefined }) {
  const input = useRef<HTMLInputElement>(null);
  // `useEffect` would miss a key until the next frame.
  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      const isTyping = event.target instanceof HTMLElement && event.target.matches("input, select, textarea");
      if (event.key !== "/" || event.ctrlKey || event.metaKey || event.altKey || isTyping) return;
      event.preventDefault();
      input.current?.focus();
    };
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  }, []);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const text = input.current?.value.trim() ?? "";
    if (text === "") return;
    if (board?.queues.some(({ queue }) => queue === text)) go(["queues", text]);
    else if (location.hash === linkTo(["find"], text)) void refresh();
    else go(["find"], text);
    if (input.current !== null) input.current.value = "";
  };
  return (
    <search class="find">
      <form class="search" onSubmit={submit}>
        <Icon name="search" />
        <input
          ref={input}
          type="search"
          list="queue-names"
          aria-label="Find an id, tag, key or queue"
          aria-keyshortcuts="/"
          placeholder="Find an id, tag, key or queue"
        />
        <kbd>/</kbd>
        <datalist id="queue-names">
          {board?.queues.map(({ queue }) => (
            <option key={queue} value={queue} />
          ))}
        </datalist>
      </form>
    </search>
  );
}

function Switches({ everyMs }: { readonly everyMs: number }) {
  const isReader = useIsReader();
  const [isLive, setIsLive] = useState(true);
  const [dark, setDark] = useState(isDark);
  useEffect(() => {
    const read = () => setDark(isDark());
    document.addEventListener("eddy-theme", read);
    return () => document.removeEventListener("eddy-theme", read);
  }, []);
  // The next sign-in begins with a switch that is on.
  useEffect(() => () => setLive(true), []);
  const toggleLive = () => {
    setLive(!isLive);
    setIsLive(!isLive);
  };
  return (
    <div class="switches">
      {isReader && (
        <span class="access" title="This token may look, but change nothing">
          Read only
        </span>
      )}
      <button
        type="button"
        class="live"
        aria-pressed={isLive}
        onClick={toggleLive}
        title={`New figures every ${everyMs / 1_000} seconds while you use the page`}
      >
        <i /> Auto-refresh
      </button>
      <button
        type="button"
        onClick={switchTheme}
        aria-label={dark ? "Use light colours" : "Use dark colours"}
      >
        <Icon name={dark ? "sun" : "moon"} />
      </button>
      {hasToken() && (
        <button type="button" onClick={() => setToken(undefined)} aria-label="Sign out">
          <Icon name="leave" />
        </button>
      )}
    </div>
  );
}

render(<App />, document.body);
