/**
 * The option `headers` of `createJobs`.
 *
 * @module
 */
import { INHERITED_HEADER } from "../../src/define/checked.ts";
import { type Around, LASTING_AROUNDS } from "../../src/define/options.ts";
import type { JobHeaders } from "../../src/job/enqueue/headers.ts";
import type { AsyncContext } from "../../src/platform.ts";
import { isPromise } from "../../src/util/async.ts";
import { invalid, isRecord } from "../../src/util/validate.ts";
import type { ActiveJob } from "../../src/worker/active_job.ts";

export type HeadersOption = () => Readonly<Record<string, string | undefined>>;

export class AppHeaders {
  readonly #option: HeadersOption;
  /** Holds the headers that the running job passes on. */
  readonly #ofJob: AsyncContext | undefined;

  constructor(option: HeadersOption, ofJob: AsyncContext | undefined) {
    this.#option = option;
    this.#ofJob = ofJob;
  }

  /** Returns the headers for an enqueue. A handler has no request, so its job's headers fill the gaps. */
  current(): JobHeaders {
    const given = this.#option();
    if (!isRecord(given) || isPromise(given))
      throw invalid("headers", given, "for createJobs", "expected a function that returns an object at once");
    const { [INHERITED_HEADER]: _, ...headers }: Record<string, string> = Object(this.#ofJob?.getStore());
    const names = Object.keys({ ...headers, ...given }).join();
    for (const [name, value] of Object.entries(given)) if (value !== undefined) headers[name] = value;
    return names === "" ? headers : { ...headers, [INHERITED_HEADER]: names };
  }

  /** The jobs of a batch may belong to several tenants, so those pass on nothing this way. */
  around(inner: Around | undefined): Around {
    const around: Around = (run, jobs) => {
      const job = jobs[0] as ActiveJob;
      const next = inner ? () => inner(run, jobs) : run;
      return this.#ofJob === undefined || job.isInBatch
        ? next()
        : this.#ofJob.run(job.inheritedHeaders, next);
    };
    if (inner === undefined) LASTING_AROUNDS.add(around);
    return around;
  }
}
