import { EXPECTED, memoryHarness } from "../conformance/harnesses.ts";
import { conformance } from "../conformance/run.ts";

conformance(memoryHarness, EXPECTED.memory);
