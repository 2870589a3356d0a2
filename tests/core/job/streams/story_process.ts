/** The story, for `eddy worker`. */
import { createJobs } from "../../../../runtimes/app/mod.ts";
import { stories } from "./story.ts";

export const jobs = createJobs({ queues: [stories] });
