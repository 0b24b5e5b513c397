import { expect, type Page } from "@playwright/test";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import { declareCommunity, signInAs, startProvider } from "./company";
import { button, composer, link, message, openAs, originOf, submitDialog, test } from "./fixtures";
import { gate, holdFrames } from "./held";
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
  const other = await openAs(await newPage(), sam, "/scheduled");
  await expect(message(other, "Written on the lost laptop")).toBeVisible();
  await button(message(page, "Written on the lost laptop"), "Discard").click();
  for (const device of [page, other]) await expect(device.getByText("No scheduled messages")).toBeVisible();
  await button(page, "Undo").click();
  await expect(message(page, "Written on the lost laptop")).toBeVisible();
});

test("what is typed while the dialog loads is scheduled too", async ({ owner, newPage }) => {
  await withSam(owner);
  const page = await newPage({ serviceWorkers: "block" });
  const script = gate();
  await page.route(/scheduleDialogs/, (route) => script.opened.then(() => route.continue()));
  await openAs(page, owner, "/channels/general");
  await composer(page).fill("Good morning");
  await button(page, "Send later").click();
  await composer(page).fill("Good morning, team");
  script.open();
  await submitDialog(page, "Schedule");
  await openList(page);
  await expect(page.getByRole("article")).toHaveText([/Good morning, team/]);
});

test("what is typed before the relay has the scheduled message stays", async ({ owner, newPage }) => {
  await withSam(owner);
  const page = await newPage();
  const release = await holdFrames(page, "not_before");
  await openAs(page, owner, "/channels/general");
  await composer(page).fill("Good morning");
  await button(page, "Send later").click();
  await button(page, "Schedule").click();
  await button(page.getByRole("dialog"), "Close").click();
  await composer(page).fill("The next message");
  release();
  await expect(page.getByText("Scheduled for")).toBeVisible();
  await expect(composer(page)).toHaveValue("The next message");
});

test("the list is not called empty while it loads", async ({ owner, newPage }) => {
  await withSam(owner);
  await schedule(await openAs(await newPage(), owner, "/channels/general"), "Good morning");
  const page = await newPage({ serviceWorkers: "block" });
  const statuses = gate();
  await page.route("**/query", async (route) => {
    if (route.request().postData()?.includes(`[${Kind.SendLaterStatus}]`)) await statuses.opened;
    await route.continue();
  });
  await openAs(page, owner, "/scheduled");
  await expect(page.getByRole("heading", { name: "Scheduled", exact: true })).toBeVisible();
  await expect(page.getByText("No scheduled messages")).toBeHidden();
  statuses.open();
  await expect(message(page, "Good morning")).toBeVisible();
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
