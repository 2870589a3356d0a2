import { memoryHarness } from "../../../brokers/conformance/harnesses.ts";
import { testGroups } from "./run.ts";

testGroups(memoryHarness);
