/** Random programs with ids, windows and rates give the same results on NATS as on the memory broker. */
import { generateTimed } from "./generate_timed.ts";
import { testPrograms } from "./suite.ts";

testPrograms(generateTimed);
