/** The story, for `eddy worker`. It imports the build, because on Node jiti would compile all of the source. */
import { createJobs, queue } from "../../../../dist/joined/runtimes/app/mod.js";
import { story } from "./story.ts";

export const jobs = createJobs({ queues: [queue("stories").workflow(story)] });
