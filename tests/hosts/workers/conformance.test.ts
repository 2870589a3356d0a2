import { sized } from "../../support/sized.ts";
import { Workerd } from "../../support/workerd.ts";
import { CELL_WORKER, registerCell } from "./register_cell.ts";

const IN_OBJECTS = ["object's sqlite", "durable object"] as const;

for (const name of sized(IN_OBJECTS, ["memory", ...IN_OBJECTS])) {
  registerCell(name, () => Workerd.start(CELL_WORKER));
}
