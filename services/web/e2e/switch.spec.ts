import { randomUUID } from "node:crypto";
import { expect, type Page } from "@playwright/test";
import type { Client } from "../demo/client";
import { Kind } from "../src/relay/events";
import { button, link, message, openAs, test } from "./fixtures";

/** Starts a huddle that nobody joins, and returns the function that ends it. */
async function startHuddle(starter: Client, channel: string) {
  const id = randomUUID();
  await starter.publish(Kind.CreateChannel, { h: id, name: id, visibility: "private", ttl: "3600" });
  const content = JSON.stringify({ ephemeral_channel_id: id });
  await starter.publish(Kind.HuddleStarted, { h: channel }, content);
  return () => starter.publish(Kind.HuddleEnded, { h: channel }, content);
}

/** Opens a channel, and calls change between the relay's reading of its page and the page's arrival. */
async function openWhile(page: Page, author: Client, channel: string, change: () => Promise<unknown>) {
  await page.route(
    "**/api/history",
    async (route) => {
      const { host } = new URL(author.origin);
      const url = route
        .request()
        .url()
        .replace(/\/\/[^:]+/, "//127.0.0.1");
      const response = await route.fetch({ url, headers: { ...route.request().headers(), host } });
      await change();
      // The socket has delivered the change once it has delivered a later message.
      await author.publish(Kind.Chat, { h: "elsewhere" }, randomUUID());
      await expect(link(page, "elsewhere")).toHaveAccessibleName(/unread/);
      await route.fulfill({ response });
    },
    { times: 1 },
  );
  await link(page.getByRole("navigation"), channel).click();
  await expect(message(page, `welcome to ${channel}`).last()).toBeVisible();
}

test("no change of members, role or huddle falls between a page and the subscription", async ({
  owner,
  newPage,
}) => {
  const sam = await owner.addMember("Sam");
  // Above 100 members, the app counts the notices instead of asking the relay.
  const crowd = await Promise.all(Array.from({ length: 102 }, (_, i) => owner.addMember(`Member ${i}`)));
  for (const h of ["elsewhere", "large"]) {
    await owner.publish(Kind.CreateChannel, { h, name: h });
    await sam.publish(Kind.JoinRequest, { h });
    await sam.publish(Kind.Chat, { h }, `welcome to ${h}`);
  }
  const page = await openAs(await newPage(), sam);
  const leave = async () => {
    await link(page.getByRole("navigation"), "elsewhere").click();
    await expect(message(page, "welcome to elsewhere")).toBeVisible();
    await expect(link(page, "elsewhere")).not.toHaveAccessibleName(/unread/);
    await link(page.getByRole("navigation"), "Inbox").click();
  };
  await leave();
  for (const member of crowd.slice(2)) await member.publish(Kind.JoinRequest, { h: "large" });
  await sam.publish(Kind.Chat, { h: "large" }, "welcome to large, again");

  let endHuddle = async () => "";
  await openWhile(page, owner, "large", async () => {
    await crowd[0]?.publish(Kind.JoinRequest, { h: "large" });
    endHuddle = await startHuddle(owner, "large");
  });
  await expect(button(page, "103 members")).toBeVisible();
  await expect(button(page, "Join huddle")).toBeVisible();
  await crowd[1]?.publish(Kind.JoinRequest, { h: "large" });
  await expect(button(page, "104 members")).toBeVisible();

  await leave();
  await link(page.getByRole("navigation"), "large").click();
  await expect(button(page, "Join huddle")).toBeVisible();

  await leave();
  await page.reload(); // a channel that is still loaded needs no page
  await openWhile(page, owner, "large", async () => {
    await endHuddle();
    await owner.publish(Kind.PutUser, { h: "large", p: sam.pubkey, role: "admin" });
  });
  await expect(button(page, "Start huddle")).toBeVisible();
  await button(page, "Channel menu").click();
  await expect(page.getByRole("menuitem", { name: "Webhooks" })).toBeVisible();
});
