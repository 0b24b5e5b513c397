import { expect } from "@playwright/test";
import { replica, run } from "./cluster";
import {
  abandonDialog,
  act,
  button,
  composer,
  field,
  join,
  link,
  message,
  openAdmin,
  openScreen,
  say,
  submitDialog,
  test,
} from "./fixtures";

test("two users join, chat, approve a run and moderate", async ({ owner, newPage }) => {
  const [alice, bob] = [await newPage(), await newPage()];

  await test.step("join by invite", async () => {
    const host = new URL(owner.origin).hostname;
    const code = run("bin/apiary", "community", "invite-owner", host, "--ingest", replica("ingest").address);
    await join(alice, `${owner.origin}/invite/${code}`, "Alice");
    await button(alice, "Create the first channel").click();
    await submitDialog(alice, "Create channel", { Name: "general" });
    await openAdmin(alice, "Members");
    await button(alice, "Invite people").click();
    await submitDialog(alice, "Create link");
    await join(bob, await field(alice, "Invite link").inputValue(), "Bob");
    await abandonDialog(alice);
    await expect(alice.getByRole("row", { name: "Bob" }).getByLabel("Online")).toBeVisible();
    await button(bob, "More").click();
    await expect(bob.getByRole("menuitem", { name: /People|Admin/ })).toHaveText(["People"]);
    await bob.keyboard.press("Escape");
  });

  await test.step("mention, unread count and typing", async () => {
    await composer(bob).fill("Hello @al");
    await expect(bob.getByRole("option", { name: "Alice" })).toBeVisible();
    await composer(bob).press("Enter");
    await composer(bob).press("Enter");
    await link(alice, "general 1 unread").click();
    await expect(message(alice, "Hello").locator("mark")).toHaveText("@Alice");
    await expect(link(alice, "unread")).toBeHidden();
    await composer(alice).fill("Wel");
    await expect(bob.getByText("Alice is typing")).toBeVisible();
  });

  await test.step("edit, react, reply and delete", async () => {
    await say(alice, "Welcome abroad");
    await act(message(alice, "Welcome"), "Edit");
    await field(alice, "Edit message").fill("Welcome **aboard**");
    await alice.keyboard.press("Enter");
    await act(message(bob, "aboard"), "Add reaction");
    await bob.getByRole("gridcell", { name: "party popper" }).click();
    await button(alice, "🎉 1").click();
    await button(bob, "🎉 2").click();
    await act(message(bob, "aboard"), "Reply in thread");
    await say(bob.getByRole("region", { name: "Thread" }), "Glad to be here");
    await composer(bob).press("Escape");
    await expect(link(alice, "1 reply")).toBeVisible();
    await expect(message(alice, "Glad to be here")).toBeHidden();
    await act(message(bob, "Hello"), "Delete");
    await submitDialog(bob, "Delete");
    await expect(message(alice, "Hello")).toBeHidden();
  });

  await test.step("upload, and reload from history", async () => {
    const buffer = await bob.screenshot({ clip: { x: 0, y: 0, width: 200, height: 100 } });
    await bob.locator("input[type=file]").setInputFiles({ name: "shot.png", mimeType: "image/png", buffer });
    await button(bob, "Send").click();
    await alice.reload();
    await expect(alice.getByAltText("shot.png")).toHaveJSProperty("naturalWidth", 200);
    await expect(message(alice, "aboard")).toContainText(/\(edited\).*🎉 1.*1 reply/);
  });

  await test.step("search", async () => {
    await alice.keyboard.press("ControlOrMeta+Shift+f");
    await alice.getByRole("searchbox").fill("glad");
    await alice.locator("mark", { hasText: "Glad" }).click();
    await expect(alice.getByRole("region", { name: "Thread" }).getByRole("article")).toContainText([
      "aboard",
      "Glad to be here",
    ]);
  });

  await test.step("write a workflow and approve its run", async () => {
    await openScreen(alice, "Workflows");
    await link(alice, "New workflow").click();
    await field(alice, "Definition").press("ControlOrMeta+End");
    await alice.keyboard.insertText("typo: 1");
    await expect(alice.getByRole("status")).toContainText(/Line 16.*typo/);
    await alice.keyboard.press("ControlOrMeta+z");
    await button(alice, "Save workflow").click();
    await expect(alice.getByText("No runs yet")).toBeVisible();
    await say(bob, "!deploy api");
    await expect(bob.getByText("someone else must approve it")).toBeVisible();
    await expect(button(bob, "Approve")).toBeHidden();
    await button(alice, "Approve").click();
    await expect(bob.getByText("Approved by Alice")).toBeVisible();
    await expect(alice.getByRole("main").getByRole("listitem")).toContainText([
      /Completed.*Alice/,
      "Completed",
    ]);
  });

  await test.step("report a direct message and ban its author", async () => {
    await button(bob, "New direct message").click();
    await field(bob, "People").fill("ali");
    await bob.getByRole("option", { name: "Alice" }).click();
    await submitDialog(bob, "Start");
    await say(bob, "Buy my coins");
    await link(alice, "Bob 1 unread").click();
    await act(message(alice, "Buy my coins"), "Report");
    await submitDialog(alice, "Send report");
    await openAdmin(alice, "Moderation");
    await button(alice, "Ban author").click();
    await submitDialog(alice, "Confirm", { Reason: "spam" });
    await expect(bob.getByText("You don't have access")).toBeVisible();
  });

  await test.step("verify the audit entry, and detect a forged one", async () => {
    await openAdmin(alice, "Audit log");
    await alice.getByLabel("Action").selectOption("User banned");
    await expect(alice.getByRole("row")).toContainText(["Action", /User banned.*Alice.*Bob/]);
    await expect(alice.getByRole("status")).toContainText("Verified");
    const page = await (await alice.waitForResponse(/audit\/entries/)).json();
    page.entries[0].actor = owner.pubkey;
    await alice.route(/audit\/entries/, (route) => route.fulfill({ json: page }));
    await alice.getByLabel("Action").selectOption("Member removed");
    await expect(alice.getByRole("status")).toContainText("Verification failed");
  });
});
