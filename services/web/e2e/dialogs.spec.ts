// Opens the screens and dialogs that the other tests with the tag @tour do not. It runs in the pseudo-locale.

import { expect, type Locator, type Page } from "@playwright/test";
import { seed } from "../demo/seed";
import { Kind } from "../src/relay/events";
import { approveAs, signInAs, startProvider } from "./company";
import {
  abandonDialog,
  act,
  button,
  chooseFromMenu,
  field,
  link,
  message,
  openAs,
  say,
  submitDialog,
  test,
} from "./fixtures";
import { expectUnclipped, expectUnclippedOnPhone } from "./pseudoLocale";

test.use({ sendsEmail: true });

/** Checks what the page shows, once it has loaded. */
async function inspect(page: Page, name: string) {
  await expect(page.getByRole("heading", { level: 1 }).first()).toBeVisible();
  await expect(page.getByRole("progressbar", { name: "Loading" })).toHaveCount(0);
  await expectUnclippedOnPhone(page, name);
}

async function visit(page: Page, path: string) {
  await page.goto(new URL(`#${path}`, page.url()).href);
  await inspect(page, path.replaceAll("/", "-"));
}

/** Checks the dialog that has just been opened, and closes it. */
async function dismiss(page: Page, name: string) {
  const dialog = page.getByRole("dialog");
  await expect(dialog).toBeVisible();
  await inspect(page, name);
  await abandonDialog(page);
  await expect(dialog).toBeHidden();
}

/** Checks the dialogs of some buttons. */
async function press(page: Page, ...names: string[]) {
  for (const name of names) {
    await button(page, name).first().click();
    await dismiss(page, name);
  }
}

/** Checks the dialogs of some items of a menu. */
async function choose(menu: Locator, ...names: string[]) {
  for (const name of names) {
    await chooseFromMenu(menu, new RegExp(`^${name}$`));
    await dismiss(menu.page(), name);
  }
}

test("the dialogs of the account and the sidebar @tour", async ({ owner, newPage }) => {
  await seed(owner);
  const page = await openAs(await newPage(), owner);
  const account = page.getByTitle("Account");
  await choose(account, "Set a status", "Edit profile", "Pause notifications", "Notifications");
  await choose(account, "Back up key", "Pair a device", "Language", "Delete account", "Sign out");
  await choose(button(page.getByRole("navigation"), "More"), "Invite");
  await press(page, "New channel", "New direct message");
  await chooseFromMenu(button(page, "Options for general"), "Move to a new section");
  await submitDialog(page, "Create section", { Name: "Launch" });
  await choose(button(page, "Options for the section Launch"), "Rename", "Delete section");
  for (const path of ["/saved", "/sessions", "/archive", "/search", "/inbox", "/emoji"])
    await visit(page, path);
  await press(page, "Add an emoji");

  await page.setViewportSize({ width: 390, height: 820 });
  await page.getByRole("button", { name: "Open navigation" }).click();
  await button(page, "Show only unread").click();
  await expectUnclipped(page, "drawer");
  await chooseFromMenu(account, "Custom emoji");
});

test("the dialogs of channels @tour", async ({ owner, newPage }) => {
  await seed(owner);
  const page = await openAs(await newPage(), owner, "/channels/incidents");
  const menu = button(page, "Channel menu");
  await choose(menu, "Notification level", "Members", "Pinned messages", "Edit channel", "Linked groups");
  await choose(menu, "Incoming webhooks", "Leave channel", "Archive channel", "Delete channel");
  await chooseFromMenu(menu, "Members");
  await button(page, "Add people").click();
  await inspect(page, "Add people");
});

test("the dialogs of messages @tour", async ({ owner, newPage }) => {
  await seed(owner);
  const page = await openAs(await newPage(), owner, "/channels/incidents");
  const row = message(page, "No orders were lost");
  for (const name of ["Forward", "Remind me", "Report", "Delete"]) {
    await act(row, name);
    await dismiss(page, name);
  }
  await row.locator(".author").click();
  await dismiss(page, "profile");
  await act(row, "Save for later");
  await visit(page, "/saved");
  await visit(page, "/channels/missing");
  await visit(page, "/canvas/general");
  await press(page, "Versions");
});

test("the dialogs of the administration @tour", async ({ operator, owner, newPage }) => {
  const { tomas } = await seed(owner);
  await owner.publish(Kind.Ban, { p: tomas.pubkey });
  await owner.post("/api/invites", {});
  const page = await openAs(await newPage(), owner, "/admin/members");
  const view = async (name: string) => {
    await page.getByRole("radiogroup").getByText(name).click();
    await inspect(page, name);
  };
  const member = button(page, "Manage Noor Haddad");
  await choose(member, "Time out", "Ban for a week", "Replace key", "Offboard");
  await view("Deactivated");
  await press(page, "Reactivate Tomás Rivera");
  await view("Open invites");
  await press(page, "Revoke", "Invite people");

  await visit(page, "/admin/groups");
  await press(page, "SCIM");
  await button(page, "New group").click();
  await submitDialog(page, "Create group", { Handle: "design", Name: "Product design" });
  await inspect(page, "groups");
  await choose(button(page, "Manage @design"), "Members", "Rename", "Delete");
  await owner.post("/api/webhooks", { channel: "general", name: "Alerts" });
  await visit(page, "/admin/webhooks");
  await press(page, "Revoke");
  await visit(page, "/admin/moderation");
  await press(page, "Delete content");
  await view("Timeouts");
  await visit(page, "/admin/audit");
  await page.getByRole("button", { name: "Show entry" }).first().click();
  await dismiss(page, "entry");
  await visit(page, "/admin/settings");
  await page.getByLabel("Who can use the community").selectOption("open");
  await press(page, "Save");

  await link(page.locator(".page-tabs"), "Members").click();
  await submitDialog(page, "Discard");
  const host = new URL(owner.origin).hostname;
  await operator.patch(`/operator/communities/settings?host=${host}`, {
    access: "open",
    allow_takeover: true,
  });
  // Gateways cache the old settings briefly.
  await expect.poll(() => owner.get("/info")).not.toHaveProperty("limitation.restricted_writes", true);
  await page.reload();
  await choose(member, "Remove", "Ban", "Take over");
});

test("the dialogs of agents, workflows and repositories @tour", async ({ owner, newPage }) => {
  await seed(owner);
  await owner.post("/api/agents", { name: "Scout", channels: ["incidents"] });
  const page = await openAs(await newPage(), owner, "/agents");
  await inspect(page, "agents");
  await press(page, "Add an agent", "Revoke by public key");
  await choose(button(page, "Manage Scout"), "Settings", "Add to channels", "New token", "Revoke");
  await chooseFromMenu(button(page, "Manage Scout"), "New token");
  await submitDialog(page, "Replace token");
  await inspect(page, "command");
  await visit(page, "/repositories");
  await press(page, "Create repository", "Restore a deleted repository");
  await visit(page, "/workflows/new");
  await visit(page, "/workflows");
  await link(page, "Production deploy").click();
  await press(page, "Run", "Cancel", "Disable");
  await link(page, "Edit").click();
  await press(page, "Set a secret", "Delete");
  await field(page, "Definition").press("ControlOrMeta+a");
  await page.keyboard.press("Delete"); // typing over colored text makes Chromium attempt an inline style
  await page.keyboard.insertText(
    "{name: Ping, trigger: {on: webhook}, steps: [{id: a, action: delay, duration: 1s}]}",
  );
  await link(page, "Inbox").click();
  await dismiss(page, "unsaved");
  await button(page, "Save workflow").click();
  await dismiss(page, "secrets");
});

test("the confirmations of settings @tour", async ({ operator, owner, newPage }) => {
  const host = new URL(owner.origin).hostname;
  await operator.patch(`/operator/communities/settings?host=${host}`, {
    allowed_access: ["closed", "open", "public"],
  });
  const page = await openAs(await newPage(), owner, "/admin/settings");
  const edits = {
    "Make the community public?": () => page.getByLabel("Who can use the community").selectOption("public"),
    "Place a legal hold?": () => page.getByLabel("Legal hold").selectOption("true"),
    "Delete history after": () => page.getByLabel("Days to keep messages and files").fill("90"),
  };
  for (const [title, edit] of Object.entries(edits)) {
    await edit();
    await button(page, "Save").click();
    await expect(page.getByRole("dialog")).toContainText(title);
    await dismiss(page, title);
    await button(page, "Discard").click();
  }
  for (const edit of Object.values(edits)) await edit();
  await button(page, "Save").click();
  await submitDialog(page, "Save all");
  await expect(page.getByText("Settings saved.")).toBeVisible();
  await inspect(page, "saved settings");
});

test("the confirmations of a new client and a new issuer @tour", async ({ operator, owner, newPage }) => {
  const host = new URL(owner.origin).hostname;
  await operator.patch(`/operator/communities/settings?host=${host}`, { allow_takeover: true });
  const provider = await startProvider(owner.origin, { pairwise: true });
  const successor = await startProvider(owner.origin);
  const admin = await openAs(await newPage(), owner, "/admin/sign-in");
  await field(admin, "Issuer URL").fill(provider.issuer);
  await field(admin, "Client ID").fill("apiary");
  await admin.getByLabel("Client secret").fill("client secret");
  await admin.getByLabel("Admit every account").check();
  await button(admin, "Connect provider").click();
  await expect(admin.getByText("Settings saved.")).toBeVisible();
  const page = await newPage();
  await page.goto(owner.origin);
  await signInAs(page, "Ada");
  await expect(page.getByTitle("Account")).toContainText("Ada");

  await admin.reload(); // removes the toast, which can cover a button
  for (const [label, value, submit] of [
    ["Client ID", "other", "Change client anyway"],
    ["Issuer URL", successor.issuer, "Change issuer anyway"],
  ] as const) {
    await field(admin, label).fill(value);
    await admin.getByLabel("Client secret").fill("client secret");
    await button(admin, "Save").click();
    await expect(button(admin.getByRole("dialog", { name: "Leave accounts behind?" }), submit)).toBeVisible();
    await dismiss(admin, submit);
  }
  provider.stop();
  successor.stop();
});

test("the dialogs of company sign-in @tour", async ({ owner, newPage }) => {
  const provider = await startProvider(owner.origin);
  await owner.patch("/api/settings", { key_export: true });
  const admin = await openAs(await newPage(), owner, "/admin/sign-in");
  await field(admin, "Issuer URL").fill(provider.issuer);
  await field(admin, "Client ID").fill("apiary");
  await admin.getByLabel("Client secret").fill("client secret");
  await admin.getByLabel("Admit every account").check();
  await inspect(admin, "provider");
  await button(admin, "Connect provider").click();
  await press(admin, "Disconnect provider");

  await button(admin, "Test sign-in").click();
  const tab = await newPage();
  await tab.route(/fonts\.googleapis/, (route) => route.abort());
  await tab.goto((await link(admin, "Sign in at the provider").getAttribute("href")) ?? "");
  await approveAs(tab, "Tess");
  const text = await tab.getByText("This is a test").textContent();
  await submitDialog(admin, "Show result", {
    "Confirmation code": text?.match(/\w{4}-\w{4}-\w{4}/)?.[0] ?? "",
  });
  await inspect(admin, "test result");

  const page = await newPage();
  await page.goto(owner.origin);
  await inspect(page, "company");
  await signInAs(page, "Ada");
  await chooseFromMenu(page.getByTitle("Account"), "Sessions");
  await inspect(page, "sessions");
  await press(page, "Revoke all others", "New API token");
  await button(page, "Export key").click();
  await submitDialog(page, "Export key");
  await dismiss(page, "secret key");
  await admin.reload();
  await expect(admin.getByText("ada@example.com")).toBeVisible();
  await inspect(admin, "accounts");
  provider.stop();
});

test("a huddle, and copying without a clipboard @tour", async ({ owner, newPage }) => {
  await owner.publish(Kind.CreateChannel, { h: "general", name: "general" });
  await owner.publish(Kind.Chat, { h: "general" }, "Lunch?");
  const page = await newPage();
  await page.addInitScript(() => {
    navigator.mediaDevices.getUserMedia = async () =>
      new AudioContext().createMediaStreamDestination().stream;
    navigator.clipboard.writeText = () => Promise.reject();
  });
  await openAs(page, owner);
  await act(message(page, "Lunch?"), "Copy link");
  await dismiss(page, "copy");
  await button(page, "Start huddle").click();
  await expect(page.getByRole("list", { name: "Participants" }).getByRole("listitem")).toHaveCount(1);
  await inspect(page, "huddle");
});

test("the email settings @tour", async ({ owner, newPage, mailServer }) => {
  const page = await openAs(await newPage(), owner);
  await chooseFromMenu(page.getByTitle("Account"), /^Notifications$/);
  await submitDialog(page, "Use this address", { "Email address": "maya@example.com" });
  const code = () => mailServer.received.at(-1)?.body.match(/\d{8}/)?.[0];
  await expect.poll(code).toBeDefined();
  await submitDialog(page, "Verify address", { Code: code() ?? "" });
  await expect(button(page, "Remove address")).toBeVisible();
  await dismiss(page, "email");
});

test("an outsider, an incoming call and an update @tour", async ({ owner, newPage }) => {
  await owner.publish(Kind.Metadata, {}, JSON.stringify({ name: "Maya" }));
  await owner.publish(Kind.CreateChannel, { h: "secret", name: "secret", private: [] });
  const sam = await owner.addMember("Sam");
  const page = await openAs(await newPage(), owner, "/channels/secret");
  await expect(page.getByText("No messages yet")).toBeVisible();
  await say(page, "hello @Sam!");
  await expect(message(page, "hello")).toBeVisible();
  await expect(button(page, "Add to channel")).toBeVisible();
  await inspect(page, "outsider");
  await button(page, "Add to channel").click();
  await expect(page.getByText("Mention them again")).toBeVisible();

  const caller = await newPage();
  await caller.addInitScript(() => {
    navigator.mediaDevices.getUserMedia = async () =>
      new AudioContext().createMediaStreamDestination().stream;
  });
  await openAs(caller, sam, "/channels/secret");
  await message(caller, "hello").locator(".author").click();
  await button(caller, "Send a message").click();
  await expect(caller).toHaveTitle(/^Maya/);
  await say(caller, "Calling you");
  await expect(link(page.getByRole("navigation"), "Sam")).toBeVisible();
  await button(caller, "Start huddle").click();
  await expect(page.getByRole("region", { name: "Incoming call" })).toBeVisible();
  await inspect(page, "incoming call");
  await button(page, "Decline").click();

  // The app compares its script with the relay's when it reconnects.
  await page
    .locator("script[type=module]")
    .evaluate((script) => script.setAttribute("src", "./assets/old.js"));
  await page.context().setOffline(true);
  await expect(page.getByText("Reconnecting")).toBeVisible();
  await page.context().setOffline(false);
  await expect(page.getByText("A new version of Apiary is available.")).toBeVisible();
  await inspect(page, "update");
});

test("the screens before sign-in @tour", async ({ owner, newPage }) => {
  const page = await newPage();
  await page.goto(owner.origin);
  await inspect(page, "welcome");
  await button(page, "I already use Nostr").click();
  await press(page, "Use your saved key", "Use another device");
  await visit(page, "/recover");
});
