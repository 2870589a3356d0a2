import { memoryHarness } from "../../brokers/conformance/harnesses.ts";
import { testSchedules } from "./run.ts";

testSchedules(memoryHarness);
