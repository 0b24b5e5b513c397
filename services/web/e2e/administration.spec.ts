import { randomUUID } from "node:crypto";
import { expect, type Page } from "@playwright/test";
import { Client } from "../demo/client";
import { Kind, now } from "../src/relay/events";
import {
  abandonDialog,
  act,
  button,
  chooseFromMenu,
  field,
  link,
  message,
  openAdmin,
  openAs,
  openScreen,
  say,
  submitDialog,
  test,
} from "./fixtures";

const fromChannelMenu = (page: Page, name: string) => chooseFromMenu(button(page, "Channel menu"), name);

test("a community owner manages a member's channel", async ({ owner, newPage }) => {
  const h = "lounge";
  const [zed, amy] = [await owner.addMember("Zed"), await owner.addMember("Amy")];
  await zed.publish(Kind.CreateChannel, { h, name: h });
  await amy.publish(Kind.JoinRequest, { h });
  const spam = await zed.publish(Kind.Chat, { h }, "Buy coins");
  await zed.publish(Kind.Chat, { h }, "House rules");
  const d = randomUUID();
  await zed.publish(
    Kind.Workflow,
    { d, h },
    "{name: Nag, trigger: {on: manual}, steps: [{id: a, action: delay, duration: 1s}]}",
  );
  const page = await openAs(await newPage(), owner);
  const member = await openAs(await newPage(), zed);

  await test.step("a report raises a badge, and the owner deletes the message", async () => {
    await expect(message(page, "Buy coins")).toBeVisible();
    await amy.publish(Kind.Report, { e: [spam, "spam"], p: zed.pubkey });
    await expect(link(page, "Admin 1 open report")).toBeVisible();
    await act(message(page, "Buy coins"), "Delete");
    await submitDialog(page, "Delete");
    await expect(message(member, "Buy coins")).toBeHidden();
  });

  await test.step("pin and unpin", async () => {
    await act(message(page, "House rules"), "Pin");
    await button(member, "1 pinned message").click();
    await expect(member.getByRole("dialog")).toContainText("House rules");
    await act(message(page, "House rules"), "Unpin");
    await expect(member.getByRole("dialog")).toContainText("No pinned messages");
    await member.keyboard.press("Escape");
  });

  await test.step("a duplicate name is refused", async () => {
    await button(member, "New channel").click();
    await field(member, "Name").fill("Lounge");
    await button(member, "Create channel").click();
    await expect(member.getByRole("dialog").getByRole("alert")).toContainText("already has this name");
    await abandonDialog(member);
  });

  await test.step("assign a role in the sorted and filtered member list", async () => {
    await button(page, "2 members").click();
    const rows = page.getByRole("dialog").getByRole("listitem");
    await expect(rows).toHaveText(["ZedOwner", "Amy"]);
    await field(page, "Filter by name").fill("am");
    await chooseFromMenu(button(page, "Manage Amy"), "Make admin");
    await expect(rows).toHaveText(["AmyAdmin"]);
    await button(page, "Close").click();
  });

  await test.step("disable, copy and delete the member's workflow", async () => {
    await page.goto(`${owner.origin}/#/workflows/${d}/runs`);
    await button(page, "Disable").click();
    await submitDialog(page, "Disable workflow");
    await expect(page.getByText("Disabled by an admin")).toBeVisible();
    await link(page, "Definition").click();
    await button(page, "Make a copy").click();
    await expect(page.getByRole("combobox", { name: "Channel" })).toHaveValue(h);
    await button(page, "Save workflow").click();
    await expect(button(page, "Run")).toBeVisible();
    await page.goto(`${owner.origin}/#/workflows/${d}/edit`);
    await button(page, "Delete").click();
    await submitDialog(page, "Delete workflow");
    await expect(page.locator("a.card")).toHaveText([/Nag/]);
  });

  await test.step("the last owner hands over and leaves", async () => {
    await fromChannelMenu(member, "Leave channel");
    await field(member, "New owner").fill("Am");
    await member.getByRole("option", { name: "Amy" }).click();
    await submitDialog(member, "Leave channel");
    await expect(button(member, "Join channel")).toBeVisible();
  });

  await test.step("archive, find, unarchive and delete", async () => {
    await link(page, "lounge").first().click();
    await fromChannelMenu(page, "Archive channel");
    await submitDialog(page, "Archive channel");
    await expect(member.getByRole("main").getByText("Archived", { exact: true })).toBeVisible();
    await openScreen(page, "Archived channels");
    await link(page.getByRole("main"), "lounge").click();
    await fromChannelMenu(page, "Unarchive channel");
    await expect(button(member, "Join channel")).toBeVisible();
    await fromChannelMenu(page, "Delete channel");
    await submitDialog(page, "Delete channel", { "Type the channel's name to confirm": h });
    await expect(page.getByText("Start the conversation")).toBeVisible();
    await expect(member.getByText("This channel is not available")).toBeVisible();
  });
});

test("invites can be revoked, and no protocol text is shown", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  await owner.publish(Kind.CreateChannel, { h: "general", name: "general" });
  const { code } = await owner.post<{ code: string }>("/api/invites", { max_uses: 5 });
  const page = await openAs(await newPage(), owner);

  await test.step("a key without a profile is explained", async () => {
    await openAdmin(page, "Members");
    await expect(page.getByRole("row", { name: "Owner" })).toContainText(/Unnamed.*Has no profile/);
    await expect(page.locator("body")).not.toContainText("npub1");
  });

  await test.step("revoke an invite", async () => {
    await page.getByText("Open invites").click();
    await expect(page.getByRole("row").last()).toContainText("0 of 5");
    await button(page, "Revoke").click();
    await submitDialog(page, "Revoke invite");
    await expect(page.getByText("No open invites")).toBeVisible();
    await expect(new Client(owner.origin).post("/api/invites/claim", { code })).rejects.toThrow(
      "invite_invalid",
    );
  });

  await test.step("the audit log starts with changes, and names kinds", async () => {
    await openAdmin(page, "Audit log");
    const table = page.getByRole("table");
    await expect(table).toContainText("Invite revoked");
    await expect(table).not.toContainText(/Posted|Signed in/);
    await page.getByLabel("Action").selectOption("Posted");
    await expect(table).toContainText("Member list");
    await expect(table).not.toContainText(/Kind \d/);
  });

  await test.step("a timeout ends at a readable time", async () => {
    await sam.publish(Kind.JoinRequest, { h: "general" });
    await owner.publish(Kind.Timeout, { p: sam.pubkey, expiration: String(now() + 3600) });
    const timedOut = await openAs(await newPage(), sam);
    await say(timedOut, "Hello");
    await expect(timedOut.getByText(/timed you out until \w+ \d+, \d{4}/)).toBeVisible();
  });
});
