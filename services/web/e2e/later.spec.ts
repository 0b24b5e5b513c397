import { expect, type Page } from "@playwright/test";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import { declareCommunity, signInAs, startProvider } from "./company";
import { button, composer, link, message, openAs, originOf, submitDialog, test } from "./fixtures";
import { general, withSam } from "./team";

async function schedule(page: Page, text: string) {
  await composer(page).fill(text);
  await button(page, "Send later").click();
  await submitDialog(page, "Schedule");
  await expect(composer(page)).toBeEmpty();
}

const openList = (page: Page) => link(page.getByRole("navigation"), "Scheduled").click();

test("a scheduled message can be edited, canceled and sent from any device", async ({ owner, newPage }) => {
  const sam = await withSam(owner);
  const page = await openAs(await newPage(), sam, "/channels/general");
  await composer(page).fill("Good morning");
  await check(page, "send-later-button", "Good morning");
  await button(page, "Send later").click();
  await check(page, "send-later-dialog", "When");
  await submitDialog(page, "Schedule");
  await schedule(page, "Never mind");

  const other = await openAs(await newPage(), sam, "/scheduled");
  await check(other, "scheduled", "Never mind");
  await button(message(other, "Never mind"), "Do not send").click();
  await button(message(other, "Good morning"), "Edit").click();
  await submitDialog(other, "Schedule", { Text: "Good morning, @Maya" });

  await openList(page);
  await expect(page.getByRole("article")).toHaveText([/Good morning, @Maya/]);
  const reader = await openAs(await newPage(), owner, "/channels/general");
  await expect(composer(reader)).toBeVisible();
  await expect(message(reader, "Good morning")).toBeHidden();
  await button(page, "Send now").click();
  await expect(message(reader, "Good morning, @Maya")).toBeVisible();
  await expect(other.getByText("No scheduled messages")).toBeVisible();
  const mentions = await owner.post<unknown[]>("/query", [{ kinds: [Kind.Chat], "#p": [owner.pubkey] }]);
  expect(mentions).toHaveLength(1);
});

test("a message that was not sent is shown with its text and the cause", async ({ owner, newPage }) => {
  const sam = await withSam(owner);
  const laptop = await openAs(await newPage(), sam, `/channels/${general.h}`);
  await schedule(laptop, "Written on the lost laptop");
  await laptop.close();
  await sam.delete("/api/tokens");

  const page = await openAs(await newPage(), sam, "/scheduled");
  await check(page, "scheduled-failed", "The session that scheduled it was revoked.");
  await button(message(page, "Written on the lost laptop"), "Discard").click();
  await expect(page.getByText("No scheduled messages")).toBeVisible();
});

test("someone with company sign-in can schedule a message", async ({ newPage }) => {
  const origin = originOf(`later-${Date.now()}`);
  const provider = await startProvider(origin);
  declareCommunity(origin, provider.issuer);
  const page = await newPage();
  await page.goto(origin);
  await signInAs(page, "Ada");
  await button(page, "New channel").click();
  await submitDialog(page, "Create channel", { Name: "plans" });
  await schedule(page, "Signed by the relay");
  const channel = page.url();
  await openList(page);
  await button(page, "Send now").click();
  await expect(page.getByText("No scheduled messages")).toBeVisible();
  await page.goto(channel);
  await expect(message(page, "Signed by the relay")).toBeVisible();
  provider.stop();
});
