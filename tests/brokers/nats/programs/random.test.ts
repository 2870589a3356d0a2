/** Random programs give the same results on NATS as on the memory broker. */
import { generate } from "./generate.ts";
import { testPrograms } from "./suite.ts";

testPrograms(generate);
