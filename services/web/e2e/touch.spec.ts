// What a phone needs besides a narrow layout: its account, its keyboard and its Back gesture.

import { expect, type Page } from "@playwright/test";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import { button, composer, field, join, link, message, openAs, phone, submitDialog, test } from "./fixtures";

const general = { h: "general" };

test.beforeEach(({ owner }) => owner.publish(Kind.CreateChannel, { ...general, name: "general" }));

const openDrawer = (page: Page) => page.getByRole("button", { name: "Open navigation" }).tap();

test("a key without a backup is kept, and its owner is reminded", async ({ owner, newPage }) => {
  const { url } = await owner.post<{ url: string }>("/api/invites", {});
  const page = await newPage(phone);
  await page.addInitScript("StorageManager.prototype.persist = async () => (window.askedToPersist = true)");
  await page.goto(url);
  await expect.soft(field(page, "Your name"), "iOS zooms in on smaller text").toHaveCSS("font-size", "16px");
  await join(page, url, "Sam", { backup: false });
  await expect
    .configure({ soft: true })
    .poll(() => page.evaluate("window.askedToPersist"))
    .toBe(true);
  const reminder = page.getByRole("complementary", { name: "Backup" });
  await check(page, "backup-reminder", "you will need your key");

  await button(reminder, "Tomorrow").tap();
  await expect(reminder).toBeHidden();
  const skipADay = () =>
    page.evaluate(() => {
      const session = JSON.parse(localStorage.getItem("session") ?? "");
      session.state.remindAt -= 86_400;
      localStorage.setItem("session", JSON.stringify(session));
    });
  await skipADay();
  await page.reload();
  await button(reminder, "Back up key").tap();
  const key = await field(page, "Secret key").inputValue();
  await page.getByLabel("I have saved my key").check();
  await submitDialog(page, "Done");
  await expect(reminder).toBeHidden();

  await test.step("the installed app, which has its own storage, leads to that key", async () => {
    const app = await newPage(phone);
    await app.addInitScript("navigator.standalone = true");
    await app.goto(owner.origin);
    await check(app, "installed", "bring your account along");
    await button(app, "Sign in with your key").tap();
    await app.getByLabel("Secret key or bunker URL").fill(key);
    await submitDialog(app, "Sign in");
    await openDrawer(app);
    await expect(app.getByTitle("Account")).toContainText("Sam");
    await expect(app.getByText("you will need your key")).toBeHidden();
  });
});

test("the focus stays where the keyboard is needed", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(phone), owner);
  await composer(page).tap();
  await page.keyboard.type("hello");
  await button(page, "Send").tap();
  await expect(message(page, "hello")).toBeVisible();
  await expect.soft(composer(page)).toBeFocused();

  await openDrawer(page);
  await page.getByRole("button", { name: "Jump to" }).tap();
  await expect(page.getByRole("navigation")).toBeHidden();
  await page.keyboard.type("general", { delay: 20 });
  await expect(page.getByRole("combobox")).toHaveValue("general");
});

test("Back closes what is open, and otherwise goes back", async ({ owner, newPage }) => {
  await owner.publish(Kind.CreateChannel, { h: "sales", name: "sales" });
  const file = await owner.upload("notes.txt", "Minutes");
  await owner.publish(Kind.Chat, { h: "sales", imeta: file }, "See this");
  const page = await openAs(await newPage(phone), owner);
  const dialog = page.getByRole("dialog");
  const title = page.getByRole("heading", { level: 1 });
  const back = () => page.evaluate(() => history.back());
  await expect(title).toHaveText("general");
  await openDrawer(page);
  await link(page, "sales").tap();

  for (const open of [
    () => page.getByRole("button", { name: "View notes.txt" }).tap(),
    () => openDrawer(page),
  ]) {
    await expect(dialog).toBeHidden();
    await open();
    await expect(dialog).toBeVisible();
    await back();
    await expect(dialog).toBeHidden();
    await expect(title).toHaveText("sales");
  }
  await page.getByRole("button", { name: "View notes.txt" }).tap();
  await button(dialog, "Close").tap();
  await expect(dialog).toBeHidden();
  await back();
  await expect(title).toHaveText("general");
});

test("a tap on a message in the inbox opens it", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  await owner.publish(Kind.CreateChannel, { h: "sales", name: "sales" });
  await sam.publish(Kind.Chat, { h: "sales", p: owner.pubkey }, "Can you look?");
  const page = await openAs(await newPage(phone), owner);
  await openDrawer(page);
  await link(page, "Inbox").tap();
  await page.getByRole("main").getByText("Can you look?").tap();
  await expect(page.getByRole("log").locator("[aria-current]")).toContainText("Can you look?");
});
