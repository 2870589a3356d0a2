/**
 * The ways in which a generated program is disturbed. Each returns the rules that were broken.
 *
 * @module
 */

import { Ledger } from "./ledger.ts";
import { CHANGES, change, Dice, generate, model, type Node, type Program } from "./program.ts";
import { type Disturbance, GENTLE, HARSH, runs, type Scenario, World } from "./world.ts";

/** Counts what has happened, so that a test can tell that it has covered it. */
export class Tally {
  readonly counts: Record<string, number> = {};
  readonly faults: string[] = [];

  count(...names: readonly string[]): void {
    for (const name of names) this.counts[name] = (this.counts[name] ?? 0) + 1;
  }

  async play(label: string, program: Program, scenario: Scenario): Promise<World> {
    const world = new World(program, scenario);
    const faults = await world.play().then(
      () => world.faults(),
      (error) => [String(error)],
    );
    this.faults.push(...faults.map((fault) => `${label}: ${fault}`));
    this.count("runs", `${(await world.find()).run?.status}`, ...world.happened);
    return world;
  }
}

/** Each seed has its own kind of broker and worker. */
function brokerOf(seed: number): Scenario {
  return {
    canAppend: seed % 3 !== 0,
    isSocket: seed % 4 === 3,
    latencyMs: seed % 2 === 0 ? 0 : 4,
    ...(seed % 5 === 0 && { lingerMs: 120 }),
  };
}

function once(what: Disturbance, at: number): Scenario {
  return { at: (request) => (request === at ? what : undefined), isHarsh: HARSH.some((one) => one === what) };
}

/** Runs the program once for each request of its undisturbed run and each disturbance. */
export async function oneByOne(seed: number, tally: Tally): Promise<void> {
  const program = generate(seed);
  const { requests } = await tally.play(`seed ${seed}`, program, brokerOf(seed));
  for (const what of [...GENTLE, ...HARSH, "cancel"] as const)
    for (let at = 0; at < requests; at += 1)
      await tally.play(`seed ${seed}, ${what} at ${at}`, program, { ...brokerOf(seed), ...once(what, at) });
}

/** Runs the program undisturbed, and then with a disturbance at about every fourth request. */
export async function storm(seed: number, tally: Tally): Promise<void> {
  const program = generate(seed);
  const dice = new Dice(-seed);
  const { requests, clock } = await tally.play(`seed ${seed}`, program, brokerOf(seed));
  const budget = dice.pick([
    undefined,
    undefined,
    undefined,
    { maxTime: 400 },
    { maxTime: 5_000, maxRequests: 16 },
  ]);
  // A drain that cannot afford to repeat a request leaves its run behind, as a crash would.
  const isHarsh = budget !== undefined || dice.chance(0.6);
  const ending = dice.pick(["own", "own", "own", "cancel", "deadline"]);
  const cancelAt = ending === "cancel" ? dice.below(requests * 2) : -1;
  const kinds = isHarsh ? [...GENTLE, ...HARSH] : GENTLE;
  // A run is given up after ten crashes in a row.
  let harshLeft = 8;
  const at = (request: number): Disturbance | undefined => {
    if (request === cancelAt) return "cancel";
    const what = request < requests * 4 && dice.chance(0.25) ? dice.pick(kinds) : undefined;
    return HARSH.some((one) => one === what) && harshLeft-- <= 0 ? undefined : what;
  };
  await tally.play(`seed ${seed}, storm`, program, {
    ...brokerOf(seed),
    at,
    isHarsh,
    ...(budget && { budget }),
    ...(ending === "deadline" && { deadlineMs: 1 + dice.below(clock.now() * 2) }),
  });
  tally.count(budget ? "in drains" : "in workers", ...(ending === "deadline" ? ["deadline"] : []));
}

/** Deploys changed code at some request. Names are unique, because no engine can tell equal calls apart. */
export async function deploy(seed: number, tally: Tally): Promise<void> {
  const program = { ...generate(seed), repeatsNames: false };
  const dice = new Dice(-seed);
  const how = dice.pick(CHANGES);
  const next = change(program, how, dice);
  const label = `seed ${seed}, ${how}`;
  const scenario = { ...brokerOf(seed), ...once("deploy", 3 + dice.below(8)), next };
  const { wasBlocked } = await tally.play(label, program, scenario);
  if (wasBlocked && how === "changed") tally.faults.push(`${label}: run.changed has blocked the run`);
  tally.count(how, ...(wasBlocked ? ["blocked"] : []));
}

/** Lets a step fail in an outage. Then redrives the run, or restarts it from some call. */
export async function recover(seed: number, tally: Tally): Promise<void> {
  const dice = new Dice(-seed);
  const { body } = generate(seed);
  const down: Node = { kind: "step", id: 99, behavior: "down", ms: 10 };
  const at = dice.below(body.length + 1);
  if (dice.chance(0.5)) body.splice(at, 0, down);
  else body.splice(at, 1, { kind: "all", id: 98, branches: [[down], body.slice(at, at + 1)] });
  // Otherwise most redrives would be refused.
  const withoutUndos = JSON.parse(JSON.stringify(body).replaceAll('"hasUndo":true', '"hasUndo":false'));
  const program = { body: dice.chance(0.7) ? withoutUndos : body, rounds: 1, repeatsNames: false };
  const world = await new World(program, brokerOf(seed)).play();
  const { calls = [], reason } = (await world.find()).run ?? {};
  const before = world.ledger;
  const isRedrive = dice.chance(0.5) || calls.length === 0;
  const faults: string[] = [];
  world.isDown = false;
  const emptied: string[] = [];
  if (isRedrive) {
    const attempts = JSON.stringify([...before.attempts]);
    before.signals.clear();
    // The undo of a race's loser is no obstacle, because the function never had its value.
    const wasUndone = Ledger.own("0", before.undone).some((path) => !before.losers.has(path));
    if (reason === undefined && wasUndone) faults.push("it was undone");
    await (await world.raw(runs.name)).redrive!({ limit: 1 });
    await world.work();
    if (reason !== undefined && attempts !== JSON.stringify([...before.attempts])) faults.push("a step ran");
    tally.count(reason === undefined ? "redriven" : "refused");
    if (reason === undefined) faults.push(...(await world.differences(model(program))));
  } else {
    const undone = calls.findIndex(({ name }) => before.undone.includes(name));
    const restart = (at: number): Promise<number> =>
      world.jobs.restart(runs, "r", { from: calls[at]?.name }).then(
        () => at,
        (error) => {
          // Only an earlier child without a result may stand in the way. The restart then begins there.
          const child = calls
            .slice(0, at)
            .findIndex(({ name, state }) => state !== "done" && error.message.includes(`child "${name}"`));
          if (child < 0) throw error;
          return restart(child);
        },
      );
    const from = await restart(dice.below((undone < 0 ? calls.length - 1 : undone) + 1));
    const kept = calls.slice(0, from).filter(({ kind, state }) => kind === "step" && state === "done");
    world.ledger = new Ledger(before.stored);
    for (const { name } of kept) world.ledger.stored.add(`<${name}>`);
    emptied.push(...kept.map(({ name }) => name));
    await world.work();
    for (const { name } of calls.slice(from))
      if (before.keys.has(name) && before.keys.get(name) === world.ledger.keys.get(name))
        faults.push(`${name} has kept its key`);
    tally.count("restarted");
    const isPastFailure = calls
      .slice(0, from)
      .some(({ name, state }) => name.endsWith("/99") && state === "failed");
    if (!isPastFailure) faults.push(...(await world.differences(model(program))));
  }
  // A restart empties the stream.
  const isKept = (fault: string) => isRedrive || !emptied.some((name) => fault.endsWith(`text (${name})`));
  faults.push(...world.ledger.faults, ...(await world.faultsOfText("0", "r")).filter(isKept));
  tally.faults.push(...faults.map((fault) => `seed ${seed}, ${isRedrive ? "redrive" : "restart"}: ${fault}`));
}
