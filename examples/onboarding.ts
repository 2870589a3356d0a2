// A workflow that sends a mail, waits three days or until the click, then goes on.
// The link's route calls: await producer.signal(onboarding, runId, "clicked")
import * as v from "valibot";
import { defineWorker, queue } from "../src/mod.ts";

const Signup = v.object({ email: v.string() });

export const onboarding = queue("onboarding", { body: Signup }).workflow(async (run) => {
  const send = (mail: string): void => run.log.info("Sent a mail", { mail });
  await run.step("welcome", () => send("Welcome! Please confirm your address"));
  const clicked = await run.waitFor("clicked", { timeout: "3 days" });
  if (!clicked) return run.step("remind", () => send("Please confirm your address"));
  await run.step("tips", () => send("Three tips to get started"));
});

export default defineWorker({ queues: [onboarding] });
