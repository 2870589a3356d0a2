import { memoryHarness } from "../conformance/harnesses.ts";
import { testGroups } from "./run.ts";

testGroups(memoryHarness);
