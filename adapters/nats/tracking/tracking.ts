/**
 * Everything for jobs that have records, put together. `record.ts` has the idea, `holding.ts` a worker's part,
 * and `record_store.ts` the steps that follow each decision.
 *
 * @module
 */
import { TakenIds } from "../ids/taken_ids.ts";
import { UniqueIds } from "../ids/unique_ids.ts";
import { KeyTurns } from "../keys/turns.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { NatsRecords } from "../schedules/records.ts";
import type { Provisioning } from "../streams/provisioning.ts";
import { Effects } from "./effects.ts";
import { Groups } from "./groups.ts";
import { Holding } from "./holding.ts";
import { Intake } from "./intake.ts";
import { Lookup } from "./lookup.ts";
import { Mail } from "./mail.ts";
import type { CarryOut } from "./outbox.ts";
import { JobRecords } from "./record_store.ts";
import { NatsRefs } from "./refs.ts";
import { Results } from "./results.ts";
import { NatsSingleJobs } from "./single_jobs.ts";
import { Sweeper } from "./sweeper.ts";

export class Tracking {
  readonly queue: NatsQueueState;
  readonly provisioning: Provisioning;
  readonly results: Results;
  readonly turns: KeyTurns;
  readonly uniqueIds: UniqueIds;
  readonly records: JobRecords;
  readonly groups: Groups;
  readonly holding: Holding;
  readonly takenIds: TakenIds;
  readonly intake: Intake;
  readonly queueRecords: NatsRecords;
  readonly mail: Mail;
  readonly lookup: Lookup;
  readonly singleJobs: NatsSingleJobs;
  readonly refs: NatsRefs;
  readonly sweeper: Sweeper;

  /** @param peer returns the same for any queue of the broker. */
  constructor(queue: NatsQueueState, provisioning: Provisioning, peer: (queue: string) => Tracking) {
    const effects = new Effects(peer);
    const carryOut: CarryOut = (...args) => effects.carryOut(...args);
    this.queue = queue;
    this.provisioning = provisioning;
    this.results = new Results(queue);
    this.turns = new KeyTurns(queue);
    this.records = new JobRecords(queue, this.results, carryOut, this.turns, (...args) =>
      this.uniqueIds.takeAgain(...args),
    );
    this.uniqueIds = new UniqueIds(queue, this.records);
    this.groups = new Groups(queue, carryOut, peer, this.results);
    this.takenIds = new TakenIds(queue, this.records);
    this.intake = new Intake(this);
    this.queueRecords = new NatsRecords(queue, this.intake);
    this.holding = new Holding(queue, this.records, this.queueRecords, this.uniqueIds);
    this.mail = new Mail(queue, this.records);
    this.lookup = new Lookup(queue, this.records, this.results, this.groups, this.uniqueIds);
    this.singleJobs = new NatsSingleJobs(this);
    this.refs = new NatsRefs(this);
    this.sweeper = new Sweeper(this);
  }
}
