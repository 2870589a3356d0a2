import { memoryHarness } from "../conformance/harnesses.ts";
import { testRepeatedGroups } from "./run.ts";

testRepeatedGroups(memoryHarness);
