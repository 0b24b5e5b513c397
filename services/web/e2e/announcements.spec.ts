import { expect } from "@playwright/test";
import { Client } from "../demo/client";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import {
  act,
  button,
  chooseFromMenu,
  composer,
  link,
  message,
  openAs,
  say,
  submitDialog,
  test,
} from "./fixtures";

test("a converted channel's members only read and react", async ({ owner, newPage }) => {
  const h = "news";
  await owner.publish(Kind.CreateChannel, { h, name: "news" });
  await owner.publish(Kind.CreateChannel, { h: "lounge", name: "lounge" });
  const amy = await owner.addMember("Amy Chen");
  await amy.publish(Kind.JoinRequest, { h });
  const page = await openAs(await newPage(), owner, `/channels/${h}`);
  const member = await openAs(await newPage(), amy, `/channels/${h}`);
  await say(page, "We ship on Friday");

  await test.step("a member pins, and a deletion unpins", async () => {
    await say(member, "Typo");
    await act(message(member, "Typo"), "Pin");
    await expect(button(page, "1 pinned message")).toBeVisible();
    await act(message(member, "Typo"), "Delete");
    await submitDialog(member, "Delete");
    await expect(button(page, "1 pinned message")).toBeHidden();
  });

  await test.step("the owner converts the channel and its members", async () => {
    await chooseFromMenu(button(page, "Channel menu"), "Edit channel");
    await page.getByRole("checkbox", { name: "Announcement channel" }).check();
    await page.getByRole("checkbox", { name: "Make its current members read-only" }).check();
    await check(page, "announcement-settings", "Make its current members read-only");
    await submitDialog(page, "Save");
    await expect(member.getByText("You can read and react, but not post.")).toBeVisible();
    await expect(composer(member)).toBeHidden();
    await expect(composer(page)).toBeVisible();
    await check(member, "announcement-reader", "We ship on Friday");
    await check(page, "announcement-owner", "We ship on Friday");
  });

  await test.step("a reader reacts", async () => {
    await message(member, "We ship on Friday").hover();
    await message(member, "We ship on Friday").getByRole("button", { name: /👍/ }).click();
    await expect(message(page, "We ship on Friday").getByRole("button", { name: "👍 1" })).toBeVisible();
  });

  await test.step("a reader cannot forward to the channel", async () => {
    await act(message(member, "We ship on Friday"), "Forward");
    await expect(member.getByRole("option", { name: "lounge" })).toBeVisible();
    await expect(member.getByRole("option", { name: "news" })).toBeHidden();
    await member.keyboard.press("Escape");
  });

  await test.step("the owner lets her post again", async () => {
    await chooseFromMenu(button(page, "Channel menu"), "Members");
    await expect(page.getByRole("listitem").filter({ hasText: "Amy Chen" })).toContainText("Read-only");
    await check(page, "announcement-members", "Read-only");
    await chooseFromMenu(button(page, "Manage Amy Chen"), "Make member");
    await say(member, "Thanks");
  });
});

test("the invite page hands over to Buzz with a receipt for the terms", async ({ owner, newPage }) => {
  const { url } = await owner.post<{ url: string }>("/api/invites", {});
  const page = await newPage();
  await page.goto(url);
  await button(page, "Join in the Buzz app").click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("I accept these terms").check();
  await button(dialog, "Continue").click();

  const handover = new URL((await link(dialog, "Open Buzz").getAttribute("href")) ?? "");
  const { relay, ...claim } = Object.fromEntries(handover.searchParams);
  expect([handover.protocol, handover.host, relay]).toEqual([
    "buzz:",
    "join",
    owner.origin.replace("http", "ws"),
  ]);
  expect(await new Client(owner.origin).post("/api/invites/claim", claim)).toMatchObject({
    status: "joined",
  });
});
