/**
 * Measures the time from the start of Deno to the first claim.
 *
 * @module
 */
import { denoPlatform } from "../../runtimes/platform/deno.ts";
import { params, tell } from "../support/contender.ts";
import { type FirstClaimParams, firstClaim } from "../support/first_claim.ts";

await firstClaim(denoPlatform(), params<FirstClaimParams>());
tell("claimed");
