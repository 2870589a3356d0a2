// A handler with job.step and job.waitFor. It sends a mail, and waits three days or until the click.
import * as v from "valibot";
import { queue } from "../../../../src/mod.ts";
import { defineWorker } from "../../../support/parts.ts";

export const onboarding = queue("onboarding", { body: v.object({ email: v.string() }) });

const handler = onboarding.handle(async (job) => {
  const send = (mail: string): void => job.log.info("Sent a mail", { mail });
  await job.step("welcome", () => send("Welcome! Please confirm your address"));
  const clicked = await job.waitFor("clicked", { timeout: "3 days" });
  if (!clicked) return job.step("remind", () => send("Please confirm your address"));
  await job.step("tips", () => send("Three tips to get started"));
});

export default defineWorker({ queues: [handler] });
