/** Moves a debounced job while the app enqueues at both brokers. */
import { expect, test } from "bun:test";
import { queue } from "../../../src/mod.ts";
import { scratchJobs } from "../../hosts/app/scratch.ts";
import { eddy } from "./warm_process.ts";

const scratch = scratchJobs();

test.each([
  ["old", "new", ["new"]],
  ["new", "old", ["new", "old"]],
])(
  "after edits at the %s and then the %s broker, the last edit runs last",
  async (first, second, expected) => {
    const ran: string[] = [];
    const saves = queue<string>("saves").handle((job) => void ran.push(job.body));
    const url = (name: string) => `sqlite:${scratch.folder}/${name}.sqlite`;
    const at = (name: string) => scratch.create({ queues: [saves], broker: url(name) });
    for (const name of [first, second]) {
      await at(name).enqueue(saves, name, { id: "doc", key: "doc", unique: "latest" });
      await Bun.sleep(5);
    }
    expect(await eddy(["move", "--from", url("old"), "--to", url("new")])).toMatchObject({ code: 0 });
    await at("new").drain();
    expect(ran).toEqual(expected);
  },
);
