/** Gives the NATS adapter its library, for tests that use its parts without a broker. */
import * as library from "nats.ws";
import { useLibrary } from "../../adapters/nats/connection/library.ts";

useLibrary(library);
