/**
 * Measures the time from the start of Bun to the first claim.
 *
 * @module
 */
import { bunPlatform } from "../../runtimes/platform/bun.ts";
import { params, tell } from "../support/contender.ts";
import { type FirstClaimParams, firstClaim } from "../support/first_claim.ts";

await firstClaim(bunPlatform(), params<FirstClaimParams>());
tell("claimed");
