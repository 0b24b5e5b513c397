import { expect } from "@playwright/test";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import { button, composer, link, message, openAs, say, test } from "./fixtures";

const general = { h: "general" };

test("text stays as typed, and the messages are one tab stop", async ({ owner, newPage }) => {
  await owner.publish(Kind.CreateChannel, { ...general, name: "general" });
  await owner.publish(Kind.CreateChannel, { h: "quiet", name: "quiet" });
  await owner.publish(Kind.CreateChannel, { h: "sales", name: "sales" });
  for (let i = 1; i <= 40; i++) await owner.publish(Kind.Chat, general, `row ${i}. https://a.test/${i}`);
  const page = await openAs(await newPage(), owner);
  const { keyboard } = page;
  const row = (i: number) => message(page, `row ${i}.`);

  await test.step("Tab passes the list, and the arrow keys move in it", async () => {
    await expect(row(40)).toBeInViewport();
    await composer(page).press("Shift+Tab");
    await expect(row(40)).toBeFocused();
    await keyboard.press("ArrowUp");
    await expect(row(39)).toBeFocused();
    await keyboard.press("Shift+Tab");
    await expect(page.locator(".pane-header :focus")).toBeVisible();
    await keyboard.press("Tab");
    await expect(row(39)).toBeFocused();
    await keyboard.press("Tab");
    await expect(composer(page)).toBeFocused();

    await keyboard.press("Shift+Tab");
    await keyboard.press("Home");
    await expect(row(1)).toBeFocused();
    await expect(row(1)).toBeInViewport();
    await keyboard.press("End");
    await expect(row(40)).toBeFocused();
    await expect(button(page, "Jump to latest")).toBeHidden();
  });

  await test.step("Enter leads to a message's controls, and Escape leads back", async () => {
    await keyboard.press("Enter");
    await expect(link(row(40), "a.test")).toBeFocused();
    await keyboard.press("Tab");
    await expect(row(40).locator(".message-actions :focus")).toBeVisible();
    await keyboard.press("Escape");
    await expect(row(40)).toBeFocused();
    await keyboard.press("Escape");
    await expect(composer(page)).toBeFocused();
  });

  await test.step("Enter completes an emoji only if it was selected", async () => {
    await composer(page).fill("returns :ok");
    await expect(page.getByRole("option").first()).toBeVisible();
    await keyboard.press("Enter");
    await expect(message(page, "returns :ok")).toBeVisible();
    await composer(page).fill(":tada");
    await keyboard.press("ArrowDown");
    await keyboard.press("Enter");
    await expect(composer(page)).toHaveValue("🎉 ");
  });

  await test.step("typed text is kept, and a program's Markdown is formatted", async () => {
    const text = "# config\nfiles:\n  - __init__.py\n  - C:\\temp\\*.log\nstd::x::y listens on :80";
    await say(page, text);
    await expect(message(page, "config").locator(".markdown")).toHaveJSProperty("innerText", text);
    await owner.publish(Kind.Chat, general, "# Report");
    await expect(page.getByRole("heading", { name: "Report" })).toBeVisible();
  });

  await test.step("the keyboard opens a message's menu", async () => {
    await composer(page).press("Shift+Tab");
    await keyboard.press("End");
    await expect(message(page, "Report")).toBeFocused();
    await button(message(page, "Report"), "More actions").press("Enter");
    await check(page, "message-menu", "Copy link");
    await keyboard.press("Escape");
    await expect(button(message(page, "Report"), "More actions")).toBeFocused();
  });

  await test.step("a shortcut opens the next unread channel", async () => {
    await (await owner.addMember("Bob")).publish(Kind.Chat, { h: "sales" }, "news");
    await expect(link(page, "sales 1 unread")).toBeVisible();
    await keyboard.press("Alt+Shift+ArrowDown");
    await expect(message(page, "news")).toBeVisible();
  });
});
