/**
 * A Worker with `eddy/app`, whose variables name the broker.
 *
 * @module
 */
import { createJobs, queue } from "eddy/app";
import { withEddy } from "./with_eddy.js";

export default withEddy({ createJobs, queue });
