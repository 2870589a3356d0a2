/**
 * All conformance cases, as data.
 *
 * @module
 */

import { adminCases } from "./cases/admin.ts";
import { appendCases } from "./cases/append.ts";
import { bodyCases } from "./cases/bodies.ts";
import { cancelCases } from "./cases/cancel.ts";
import { changedRateCases } from "./cases/changed_rates.ts";
import { childCases } from "./cases/children.ts";
import { claimCases } from "./cases/claim.ts";
import { commitCases } from "./cases/commit.ts";
import { enqueueCases } from "./cases/enqueue.ts";
import { exchangeCases } from "./cases/exchange.ts";
import { groupCases } from "./cases/groups.ts";
import { historyCases } from "./cases/history.ts";
import { idCases } from "./cases/ids.ts";
import { jobWatchCases } from "./cases/job_watch.ts";
import { jobCases } from "./cases/jobs.ts";
import { keyLimitCases } from "./cases/key_limits.ts";
import { keyedIdCases } from "./cases/keyed_ids.ts";
import { keyCases, uniqueCases } from "./cases/keys.ts";
import { leaseCases } from "./cases/lease.ts";
import { lifeCases } from "./cases/life.ts";
import { limitCases } from "./cases/limits.ts";
import { movingCases } from "./cases/moving.ts";
import { orderCases } from "./cases/order.ts";
import { recordCases } from "./cases/records.ts";
import { refCases } from "./cases/refs.ts";
import { replacesDoneCases } from "./cases/replaces_done.ts";
import { reusedIdCases } from "./cases/reused_ids.ts";
import { settleCases } from "./cases/settle.ts";
import { signalCases } from "./cases/signals.ts";
import { unseenSignalCases } from "./cases/unseen_signals.ts";
import { urgentSignalCases } from "./cases/urgent_signals.ts";
import type { ConformanceCase } from "./run_cases.ts";

export const cases: readonly ConformanceCase[] = [
  ...claimCases,
  ...settleCases,
  ...leaseCases,
  ...enqueueCases,
  ...idCases,
  ...uniqueCases,
  ...reusedIdCases,
  ...orderCases,
  ...limitCases,
  ...keyCases,
  ...bodyCases,
  ...adminCases,
  ...exchangeCases,
  ...historyCases,
  ...recordCases,
  ...jobCases,
  ...jobWatchCases,
  ...appendCases,
  ...cancelCases,
  ...changedRateCases,
  ...keyLimitCases,
  ...groupCases,
  ...signalCases,
  ...childCases,
  ...commitCases,
  ...unseenSignalCases,
  ...urgentSignalCases,
  ...replacesDoneCases,
  ...keyedIdCases,
  ...refCases,
  ...lifeCases,
  ...movingCases,
];
