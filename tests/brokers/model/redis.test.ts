import { startRedisOverHttp } from "../../support/gateway.ts";
import { redisEngine } from "./engines.ts";
import { testAgainstModel } from "./run.ts";

testAgainstModel(async () => redisEngine(await startRedisOverHttp()), 80);
