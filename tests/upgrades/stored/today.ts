/**
 * Today's code, with the parts that the releases exported beside it. So the same cases run on both.
 *
 * @module
 */
export * from "../../../src/mod.ts";
export {
  defineWorker,
  drain,
  Producer,
  Schedules,
  startWorker,
  streamResponse,
  streamToken,
} from "../../support/parts.ts";
