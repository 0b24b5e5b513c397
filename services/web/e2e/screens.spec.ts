import { expect } from "@playwright/test";
import { seed } from "../demo/seed";
import { Kind } from "../src/relay/events";
import { keySuffix } from "../src/state/namesakes";
import { check } from "./check";
import {
  abandonDialog,
  act,
  button,
  chooseFromMenu,
  composer,
  field,
  link,
  message,
  openAdmin,
  openAs,
  openScreen,
  pageTo,
  submitDialog,
  test,
} from "./fixtures";

test("the sign-up screens are accessible @tour", async ({ owner, newPage }) => {
  const page = await newPage();
  await page.goto(`${owner.origin}/invite/wrong`);
  await check(page, "bad-invite", "This invite is not valid");
  const admin = await owner.addMember("Ada", "", "admin");
  await page.goto((await admin.post<{ url: string }>("/api/invites", {})).url);
  await check(page, "sign-in", "You're invited");
  await button(page, "Join in the Buzz app").click();
  await check(page, "handover", "Continue");
  await button(page.getByRole("dialog"), "Close").click();
  await expect(page.getByRole("dialog")).toBeHidden();
  await field(page, "Your name").fill("Sam");
  await page.keyboard.press("Enter");
  await expect(page.getByLabel("I accept"), "the terms are required").toBeFocused();
  await page.getByLabel("I accept").check();
  await expect(button(page, "Browser extension")).toBeHidden();
  await button(page, "Accept invite").click();
  await check(page, "backup", "Back up your key");
  await page.getByRole("checkbox").check();
  await owner.publish(Kind.RelayRemoveMember, { p: admin.pubkey }); // which ends the invite
  await button(page, "Continue").click();
  await check(page, "join", "This invite is not valid");
  await link(page, "Not now").click();
  await check(page, "no-access", "You don't have access");
});

test("the workspace screens are accessible @tour", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(), owner);
  await check(page, "empty", "Start the conversation");
  const team = await seed(owner);
  for (const { pubkey } of Object.values(team)) await owner.publish(Kind.OpenConversation, { p: pubkey });
  await page.reload();
  await check(page, "channel", "Approval needed");
  await link(page, "3 replies").press("Enter"); // the rows can still be moving after the resize
  await check(page, "thread", "Ship it!");
  await button(page, "4 members").click();
  await check(page, "dialog", "Add people");
  await page.keyboard.press("Escape");
  await chooseFromMenu(button(page, "Channel menu"), "Pinned messages");
  await check(page, "pins", "Go to message");
  await page.keyboard.press("ControlOrMeta+k");
  await page.getByRole("combobox", { name: "Channel or person" }).fill("d");
  await check(page, "switcher", "Dale Deals");
  await page.keyboard.press("ControlOrMeta+/");
  await check(page, "shortcuts", "Show this list");
  await page.keyboard.press("Escape");
  const root = await owner.publish(Kind.Chat, { h: "engineering" }, "Who can review the **retry budget**?");
  await team.tomas.publish(Kind.Chat, { h: "engineering", e: [root, "", "reply"] }, "I can, after lunch.");
  await team.priya.publish(
    Kind.Chat,
    { h: "incidents", p: owner.pubkey },
    "@Maya Chen, is the write-up fine?",
  );
  await link(page, "Inbox").click();
  await check(page, "inbox", "after lunch");
  await page.getByRole("button", { name: "notifications" }).click();
  await check(page, "alerts", "Desktop notifications");
  await page.keyboard.press("Escape");
  await page.goto(`${owner.origin}/#/m/${root}`);
  await act(message(page, "Yes please"), "Mark unread");
  await check(page, "unread", "Mark as read");
  await link(page, "Search").click();
  await page.getByRole("searchbox").fill("checkout");
  await check(page, "search", "No orders were lost");
  for (const [name, screen, readyText] of [
    ["Workflows", "workflows", "Daily standup"],
    ["Production deploy", "run", "can decide"],
    ["Edit", "editor", "Valid"],
    ["Browse channels", "browse", "Everything else"],
    ["People", "people", "Site reliability"],
    ["Admin", "members", "Dale Deals"],
    ["Moderation", "moderation", "Third time"],
    ["Audit log", "audit", "Verified"],
    ["Storage", "storage", "Largest users"],
    ["Settings", "settings", "Downloads"],
  ] as const) {
    if (["Workflows", "People", "Admin"].includes(name)) await openScreen(page, name);
    else await link(page, name).click();
    await check(page, screen, readyText);
  }
  await owner.post("/api/invites", {});
  await openAdmin(page, "Members");
  await page.getByText("Open invites").click();
  await check(page, "invites", "unlimited");
});

test("the composer, forums, canvases and repositories are accessible @tour", async ({ owner, newPage }) => {
  const { priya } = await seed(owner);
  await owner.addMember("Priya Nair");
  const h = "engineering";
  await priya.publish(Kind.Chat, { h }, "> הציטוט הזה נקרא מימין לשמאל");
  await priya.publish(Kind.Chat, { h }, `\`\`\`sh\n${"make test\n".repeat(30)}\`\`\``);
  const page = await openAs(await newPage(), owner);
  await link(page, h).click();
  await button(page, "Preview").click();
  await composer(page).fill("**Thanks** :tada: @pri");
  await check(page, "composer", "Show all 30 lines");
  await button(page, "Insert emoji").click();
  await expect(page.getByRole("gridcell", { name: "party popper" })).toBeVisible();
  await check(page, "emoji", "Popular");
  await page.goto(`${owner.origin}/#/channels/proposals`);
  await check(page, "forum", "No deploys on Fridays");
  await act(message(page, "No deploys"), "Edit");
  await check(page, "edit", "Cancel");
  await page.goto(`${owner.origin}/#/canvas/general`);
  await check(page, "canvas", "Launch checklist");
  await button(page, "Edit canvas").click();
  await check(page, "canvas-editor", "Cancel");
  await openScreen(page, "Repositories");
  await check(page, "repositories", "The checkout service");
});

test("the operator screens are accessible", async ({ operator, newPage }) => {
  const page = await openAs(await newPage(), operator);
  await link(page, "Communities").click();
  await button(page, "New community").click();
  await submitDialog(page, "Create community", {
    Name: "Orchard",
    Host: "orchard.localhost",
    "Owner's public key": operator.pubkey,
  });
  const row = page.getByRole("row", { name: "orchard.localhost" });
  await pageTo(row);
  await chooseFromMenu(button(row, "Manage Orchard"), "Archive");
  await submitDialog(page, "Archive community");
  await expect(row).toContainText("Archived");
  await check(page, "communities", "orchard.localhost");
  await expect(row).toContainText(keySuffix(operator.pubkey));
  await chooseFromMenu(button(row, "Manage Orchard"), "Delete");
  await check(page, "delete-community", "This cannot be undone");
  await submitDialog(page, "Delete community", { "Type orchard.localhost to confirm": "orchard.localhost" });
  await expect(row.filter({ hasText: "Archived" })).toBeHidden();

  await button(page, "New community").click();
  await field(page, "Name").fill("Unreachable");
  await field(page, "Host").fill("operator.localhost");
  await field(page, "Owner's public key").fill(operator.pubkey);
  await button(page, "Create community").click();
  await expect(page.getByRole("alert")).toContainText("This host is the operator view's.");
  await abandonDialog(page);
  await link(page, "Services").click();
  await expect(page.getByRole("row", { name: "gateway Healthy" })).toHaveCount(2);
  await expect(page.getByRole("main")).toContainText(/Events per second\d/);
  await check(page, "services", "Consumers");
});
