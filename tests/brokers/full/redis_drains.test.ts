// needs: redis
/** Each write of a drain, with each way for Redis to be full. */
import { sized } from "../../support/sized.ts";
import { checkRedisCell, REDIS_CELLS } from "./redis_cell.ts";
import { testDrains } from "./runners.ts";

testDrains(sized([["maxmemory", "follow-up"]], REDIS_CELLS), checkRedisCell);
