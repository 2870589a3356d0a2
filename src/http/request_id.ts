import * as v from "valibot";
import { JOB_ID } from "../broker.ts";

const HELP = "1 to 100 printable ASCII characters, without spaces or |";

/** The option that makes a repeated request count once. A batch's ids are made from it, so it is shorter. */
export const REQUEST_ID = v.optional(v.pipe(v.string(HELP), v.regex(JOB_ID, HELP), v.maxLength(100, HELP)));
