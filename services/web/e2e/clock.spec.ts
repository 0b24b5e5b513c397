import { expect } from "@playwright/test";
import { type Event, Kind, now } from "../src/relay/events";
import { button, message, openAs, say, test } from "./fixtures";

const hourMs = 3_600_000;

test.beforeEach(({ owner }) => owner.publish(Kind.CreateChannel, { h: "general", name: "general" }));

test("a wrong clock is corrected, also when it changes later", async ({ owner, newPage }) => {
  const page = await newPage();
  await page.clock.setSystemTime(Date.now() - hourMs);
  await openAs(page, owner);
  await say(page, "an hour slow");
  const stored = () => owner.post<Event[]>("/query", [{ kinds: [Kind.Chat] }]);
  await expect.poll(stored).toHaveLength(1);
  expect((await stored())[0]?.created_at).toBeGreaterThan(now() - 600);

  await page.context().setOffline(true);
  await expect(page.getByText("Reconnecting")).toBeVisible();
  await page.clock.setSystemTime(Date.now() + hourMs);
  await page.context().setOffline(false);
  await owner.publish(Kind.Chat, { h: "general" }, "an hour fast");
  await expect(message(page, "an hour fast")).toBeVisible();
});

test("a clock that cannot be corrected does not look like lost access", async ({ owner, newPage }) => {
  const page = await newPage();
  await page.clock.setSystemTime(Date.now() - hourMs);
  await page.addInitScript(() => {
    const { get } = Headers.prototype;
    Headers.prototype.get = function (name) {
      return name === "Date" ? null : get.call(this, name);
    };
  });
  await openAs(page, owner);
  await expect(page.getByText("Your clock is wrong")).toBeVisible();
  await expect(button(page, "Sign out")).toBeHidden();
});
