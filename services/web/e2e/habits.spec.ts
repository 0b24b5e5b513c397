// What people bring along from other chat apps.

import { expect } from "@playwright/test";
import { neventEncode } from "nostr-tools/nip19";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import {
  act,
  button,
  chooseFromMenu,
  composer,
  field,
  link,
  message,
  openAs,
  openScreen,
  say,
  submitDialog,
  test,
} from "./fixtures";

const general = { h: "general" };

test.beforeEach(({ owner }) => owner.publish(Kind.CreateChannel, { ...general, name: "general" }));

test("a first name gets a warning that outlasts Enter", async ({ owner, newPage }) => {
  await owner.addMember("Dana Reyes");
  const page = await openAs(await newPage(), owner);
  await say(page, "@Dana please");
  await expect(message(page, "please")).toBeVisible();
  await check(page, "first-name", "Did you mean @Dana Reyes?");
});

test("a command is not posted without a question", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(), owner);
  await say(page, "/remind me to call the lawyer");
  await page.keyboard.press("Enter");
  await check(page, "command", "has no command /remind");
  await expect(message(page, "lawyer")).toBeHidden();
  await button(page, "Send as a message").click();
  await expect(message(page, "lawyer")).toBeVisible();
});

test("the first mention offers notifications, once @tour", async ({ owner, newPage }) => {
  const ben = await owner.addMember("Ben");
  const page = await openAs(await newPage(), owner);
  await link(page, "Inbox").click();
  await expect(page.getByText("You are all caught up")).toBeVisible();
  await expect(button(page, "Notify me")).toBeHidden();
  await ben.publish(Kind.Chat, { ...general, p: owner.pubkey }, "ping");
  await check(page, "notification-offer", "Get a notification");
  await button(page, "No, thanks").click();
  await page.reload();
  await expect(page).toHaveTitle(/^\(1\)/);
  await expect(button(page, "Notify me")).toBeHidden();
});

test("search finds a conversation by its person, and names what it does not know", async ({
  owner,
  newPage,
}) => {
  const ben = await owner.addMember("Ben Ortiz");
  await owner.publish(Kind.OpenConversation, { p: ben.pubkey });
  await ben.publish(Kind.Chat, general, "public invoices");
  const page = await openAs(await newPage(), owner);
  await link(page, "Ben Ortiz").click();
  await expect(page.getByPlaceholder("Message Ben Ortiz")).toBeVisible();
  await say(page, "private invoices");
  await expect(page.getByText("Sending…")).toBeHidden();
  await link(page, "Search").click();
  const search = page.getByRole("searchbox");
  await search.fill("in:@Ben invoices");
  await expect(page.locator("a.card")).toHaveText([/private invoices/]);
  await page.locator("a.card").click();
  await chooseFromMenu(button(page, "Channel menu"), "Search here");
  await expect(search).toBeFocused();
  await page.keyboard.type("invoices");
  await expect(search).toHaveValue('in:"@Ben Ortiz" invoices');
  await expect(page.locator("a.card")).toHaveText([/private invoices/]);
  await search.fill("invoices in:genral");
  await expect(page.getByText("no channel named genral")).toBeVisible();
  await search.fill("invoices from:Ortiz ");
  await expect(page.getByText("No current member is named Ortiz")).toBeVisible();
  await search.fill("invoices during:march");
  await check(page, "search-operator", "does not understand during:march");
});

test("your own name opens a conversation with yourself", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(), await owner.addMember("Ben Ortiz"));
  await button(page, "Jump to…").click();
  await page.getByRole("option", { name: "Ben Ortiz" }).click();
  await expect(page.getByRole("heading", { name: "Only you" })).toBeVisible();
  await say(page, "buy milk");
  await expect(message(page, "buy milk")).toHaveText(/buy milk/);
  await expect(page.getByText(/Sending…|Not sent/)).toBeHidden();
});

test("a pasted log is folded", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(), owner);
  await owner.publish(
    Kind.Chat,
    { ...general, syntax: "chat" },
    Array.from({ length: 400 }, (_, i) => `request ${i} failed`).join("\n"),
  );
  const log = message(page, "request 0");
  await check(page, "folded", "Show more");
  expect((await log.boundingBox())?.height).toBeLessThan(600);
  await button(log, "Show more").click();
  await expect(log).toContainText("request 399");
});

test("text that is slow to lay out is shortened or split", async ({ owner, newPage }) => {
  for (const mark of ["\u0301", "&#769;"]) await owner.publish(Kind.Chat, general, `a${mark.repeat(8000)}`);
  const page = await openAs(await newPage(), owner);
  await expect(page.locator("article .markdown")).toHaveText(Array(2).fill(`a${"\u0301".repeat(30)}`));
  await owner.publish(Kind.Chat, general, `~~~\n${"aא".repeat(10_000)}\n~~~`);
  await expect(page.locator("pre .text-split")).toHaveCount(4);
});

test("an edit removes and adds files", async ({ owner, newPage }) => {
  await owner.publish(Kind.Chat, { ...general, imeta: await owner.upload("old.txt", "old") }, "Minutes");
  const page = await openAs(await newPage(), owner);
  const row = message(page, "Minutes");
  await act(row, "Edit");
  await button(row, "Remove old.txt").click();
  await check(page, "edit-files", "A removed file stays");
  await button(row, "Save").click();
  await expect(row).toContainText("(edited)");
  await expect(row.locator(".file")).toHaveCount(0);
  await act(row, "Edit");
  await row
    .locator("input[type=file]")
    .setInputFiles({ name: "new.txt", mimeType: "", buffer: Buffer.from("new") });
  await expect(button(row, "Remove new.txt")).toBeVisible();
  await button(row, "Save").click();
  await expect(row.locator(".file")).toHaveText([/new\.txt/]);
});

test("a PDF opens in the browser's viewer", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(), owner);
  test.skip(!(await page.evaluate(() => navigator.pdfViewerEnabled)), "this browser has no viewer");
  await owner.publish(Kind.Chat, { ...general, imeta: await owner.upload("plan.pdf", await page.pdf()) });
  const [tab] = await Promise.all([
    page.waitForEvent("popup"),
    page.getByRole("button", { name: "View plan.pdf" }).click(),
  ]);
  await tab.waitForURL(/^blob:/);
  expect(await tab.evaluate(() => document.contentType)).toBe("application/pdf");
});

test("another app's reply quotes its message, if the reader may see that", async ({ owner, newPage }) => {
  const ben = await owner.addMember("Ben");
  await ben.publish(Kind.CreateChannel, { h: "secret", name: "secret", private: [] });
  const reply = (id: string, text: string) =>
    ben.publish(Kind.Chat, { ...general, q: id }, `nostr:${neventEncode({ id })}\n\n${text}`);
  const e = await owner.publish(Kind.Chat, general, "Lunch at noon?");
  await reply(e, "Gladly");
  await reply(await ben.publish(Kind.Chat, { h: "secret" }, "salaries"), "Too low");
  const page = await openAs(await newPage(), owner);
  await expect(link(message(page, "Gladly"), "Lunch at noon?")).toBeVisible();
  await check(page, "quote", "This message is not available");
  await expect(page.getByRole("log")).not.toContainText(/nostr:|salaries/);
  await owner.publish(Kind.MessageEdit, { ...general, e }, "Lunch at one?");
  await expect(message(page, "Gladly")).toContainText("Lunch at one?");
  await owner.publish(Kind.Deletion, { ...general, e });
  await expect(message(page, "Gladly")).toContainText("not available");
});

test("the previous channel, recent emoji, links, pauses and invites are close at hand", async ({
  owner,
  newPage,
}) => {
  for (const h of ["alpha", "zulu"]) await owner.publish(Kind.CreateChannel, { h, name: h });
  const page = await openAs(await newPage(), owner, "/channels/zulu");
  await expect(page.getByPlaceholder("Message #zulu")).toBeVisible();
  await link(page.getByRole("navigation"), "general").click();

  await test.step("Ctrl+K and Enter alternate between two channels", async () => {
    await expect(page.getByPlaceholder("Message #general")).toBeVisible();
    for (const h of ["zulu", "general"]) {
      await page.keyboard.press("Control+k");
      await expect(page.getByRole("option").first()).toHaveText(h);
      if (h === "zulu") await check(page, "previous-channel", "Jump to");
      await page.keyboard.press("Enter");
      await expect(page.getByPlaceholder(`Message #${h}`)).toBeVisible();
    }
  });

  await test.step("a pasted address links the selected words", async () => {
    await composer(page).fill("Read the plan");
    await composer(page).evaluate((input: HTMLTextAreaElement) => {
      const clipboardData = new DataTransfer();
      clipboardData.setData("text/plain", "https://example.com/plan");
      input.setSelectionRange(5, 13);
      input.dispatchEvent(new ClipboardEvent("paste", { bubbles: true, cancelable: true, clipboardData }));
    });
    await composer(page).press("Enter");
    await expect(link(page, "the plan")).toHaveAttribute("href", "https://example.com/plan");
  });

  await test.step("an emoji that was picked is offered again, also after a reload", async () => {
    await act(message(page, "the plan"), "Add reaction");
    await page.getByPlaceholder("Search emoji").fill("taco");
    await page.keyboard.press("Enter");
    await expect(button(page, "🌮 1")).toBeVisible();
    await page.reload();
    await act(message(page, "the plan"), "React with 🌮");
    await expect(button(page, "🌮 1")).toBeHidden();
    await act(message(page, "the plan"), "Add reaction");
    await expect(page.getByRole("gridcell").first()).toHaveText("🌮");
    await check(page, "recent-emoji", "Recent");
    await page.keyboard.press("Escape");
  });

  await chooseFromMenu(page.getByTitle("Account"), "Pause notifications");
  await check(page, "pause", "2 hours");
  await submitDialog(page, "2 hours");
  await expect(page.getByText("Notifications are paused until")).toBeVisible();
  await openScreen(page, "Invite");
  await submitDialog(page, "Create link");
  await expect(field(page, "Invite link")).toHaveValue(/\/invite\//);
});
