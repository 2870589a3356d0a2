import { sqliteEngine } from "./engines.ts";
import { testAgainstModel } from "./run.ts";

testAgainstModel(async () => sqliteEngine(), 50);
