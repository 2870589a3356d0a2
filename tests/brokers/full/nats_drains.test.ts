// needs: nats
/** Each write of a drain, with each way for NATS to be full. */
import { sized } from "../../support/sized.ts";
import { checkNatsCell, NATS_CELLS } from "./nats_cell.ts";
import { testDrains } from "./runners.ts";

testDrains(sized([["state, max_bytes", "result"]], NATS_CELLS), checkNatsCell);
