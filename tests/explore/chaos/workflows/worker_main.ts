/**
 * A worker for the workflow of a chaos run.
 *
 * @module
 */
import { beginProcess, runWorker } from "../process.ts";
import { definitionOf } from "./app.ts";

const chaos = await beginProcess();
const platform = { ...chaos.platform, log: () => {} };
await runWorker({ ...chaos, platform }, definitionOf(process.env.FACTS_URL as string), () => {});
