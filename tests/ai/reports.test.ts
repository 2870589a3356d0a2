/** Faults that chats have had, here or in other products. */
import { afterEach, expect, test } from "bun:test";
import { app, closeApps, echo } from "./app.ts";

afterEach(closeApps);

test("a chat loads once when React mounts it twice, also if the unmount disposes it", async () => {
  const { page, open } = await app("worker", echo);
  await page.say("one");
  const { chat, lines, say } = open();
  await Promise.all([chat.resumeStream(), chat.dispose(), chat.resumeStream(), chat.resumeStream()]);
  expect(lines()).toEqual(["> one", "< Re: one"]);
  await chat.dispose();
  await say("two");
  expect([chat.status, lines().slice(2)]).toEqual(["ready", ["> two", "< Re: two"]]);
});
