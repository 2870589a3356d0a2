/**
 * All benches, in the order in which they run.
 *
 * @module
 */

import type { Bench } from "../support/bench.ts";
import { capacity } from "./capacity.ts";
import { chat } from "./chat.ts";
import { cold } from "./cold.ts";
import { core } from "./core.ts";
import { cost } from "./cost.ts";
import { deadLetters } from "./dead_letters.ts";
import { depth } from "./depth.ts";
import { edge } from "./edge.ts";
import { endurance } from "./endurance.ts";
import { fleet } from "./fleet.ts";
import { growth } from "./growth.ts";
import { idle } from "./idle.ts";
import { journals } from "./journals.ts";
import { latency } from "./latency.ts";
import { link } from "./link.ts";
import { list } from "./list.ts";
import { database, distance, live } from "./live.ts";
import { loopback } from "./loopback.ts";
import { nats } from "./nats.ts";
import { postgres } from "./postgres.ts";
import { requests } from "./requests.ts";
import { rule } from "./rule.ts";
import { steps } from "./steps.ts";
import { tcp } from "./tcp.ts";
import { wakes } from "./wakes.ts";

export const BENCHES: readonly Bench[] = [
  edge,
  rule,
  requests,
  cost,
  chat,
  link,
  loopback,
  tcp,
  postgres,
  steps,
  live,
  distance,
  database,
  endurance,
  nats,
  latency,
  idle,
  depth,
  capacity,
  list,
  deadLetters,
  growth,
  journals,
  wakes,
  fleet,
  core,
  cold,
];
