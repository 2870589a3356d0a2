/**
 * The option `headers` of `createJobs`.
 *
 * @module
 */
import { INHERITED_HEADER } from "../../../src/define/checked.ts";
import type { Around, CreatingJob, OwnAround } from "../../../src/define/options.ts";
import { describeThrown } from "../../../src/errors.ts";
import type { JobHeaders } from "../../../src/job/enqueue/headers.ts";
import type { AsyncContext } from "../../../src/platform.ts";
import { ignoreRejection, isPromise } from "../../../src/util/async.ts";
import { invalid, isRecord } from "../../../src/util/validate.ts";
import type { ActiveJob } from "../../../src/worker/active_job.ts";

export type HeadersOption = () => Readonly<Record<string, string | undefined>>;

type Given = ReturnType<HeadersOption>;

const HAS_THROWN =
  "The app's headers() has thrown in a handler, so new jobs get the running job's headers. Let it return undefined values outside a request";

export class AppHeaders {
  readonly #option: HeadersOption;
  /** Holds the headers that the running job passes on. */
  readonly #ofJob: AsyncContext | undefined;
  /** The values that the app's `around` has set for a job's whole batch. They may be another job's. */
  readonly #ofBatch = new WeakMap<CreatingJob, Given>();
  #hasWarned = false;

  constructor(option: HeadersOption, ofJob: AsyncContext | undefined) {
    this.#option = option;
    this.#ofJob = ofJob;
  }

  /** Returns the headers for an enqueue. A handler has no request, so its job's headers fill the gaps. */
  current(): JobHeaders {
    const given = this.#option();
    if (!isRecord(given) || isPromise(given))
      throw invalid("headers", given, "for createJobs", "expected a function that returns an object at once");
    const { [INHERITED_HEADER]: _, ...inherited }: JobHeaders = Object(this.#ofJob?.getStore());
    const names = Object.keys({ ...inherited, ...given }).join();
    return names === "" ? {} : { ...merged(inherited, Object.entries(given)), [INHERITED_HEADER]: names };
  }

  /** Returns the headers for a job that a handler creates through its `job` or `run`. */
  readonly from = (job: CreatingJob): JobHeaders => {
    const [inherited = {}, given, ofBatch] = [
      job.inheritedHeaders,
      this.#inHandler(job),
      this.#ofBatch.get(job),
    ];
    const headers = merged(
      inherited,
      Object.entries(given).filter(([name, value]) => value !== ofBatch?.[name]),
    );
    // A job without a list passes on all its headers, and so do the jobs that follow from it.
    const names = inherited[INHERITED_HEADER]?.split(",");
    return names
      ? { ...headers, [INHERITED_HEADER]: [...new Set([...names, ...Object.keys(given)])].join() }
      : headers;
  };

  /** Outside a request, the option may return nothing, or throw as Next.js's `headers()` does. */
  #inHandler({ log }: CreatingJob): Given {
    try {
      const given = this.#option();
      if (isRecord(given) && !isPromise(given)) return given;
      ignoreRejection(given);
    } catch (error) {
      if (!this.#hasWarned) log.warn(HAS_THROWN, { error: describeThrown(error) });
      this.#hasWarned = true;
    }
    return {};
  }

  /** The jobs of a batch may belong to several tenants, so those pass on nothing this way. */
  around(inner: Around | undefined): OwnAround {
    const around: Around = (run, jobs) => {
      const job = jobs[0] as ActiveJob;
      const runBatch: typeof run = () => {
        const given = this.#inHandler(job);
        for (const one of jobs) this.#ofBatch.set(one as ActiveJob, given);
        return run();
      };
      const next = inner ? () => inner(job.isInBatch ? runBatch : run, jobs) : run;
      return this.#ofJob === undefined || job.isInBatch
        ? next()
        : this.#ofJob.run(job.inheritedHeaders, next);
    };
    return Object.assign(around, { isLasting: inner === undefined });
  }
}

/** A defined value replaces the inherited one, also if their names differ in case. */
function merged(inherited: JobHeaders, given: readonly [string, string | undefined][]): JobHeaders {
  const defined = given.filter(([, value]) => value !== undefined) as [string, string][];
  const replaced = new Set(defined.map(([name]) => name.toLowerCase()));
  const kept = Object.entries(inherited).filter(([name]) => !replaced.has(name.toLowerCase()));
  return Object.fromEntries([...kept, ...defined]);
}
