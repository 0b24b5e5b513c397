// What a screen reader is told, where the focus goes, and what can be seen with low vision.

import { expect, type Locator, type Page } from "@playwright/test";
import type { Client } from "../demo/client";
import { Kind } from "../src/relay/events";
import { button, chooseFromMenu, composer, field, link, message, openAs, say, test } from "./fixtures";

const h = "general";
const channelMenu = (page: Page) => page.locator("main .pane-header [aria-haspopup=menu]");
let sam: Client;
let ids: string[];
let page: Page;

test.beforeEach(async ({ owner, newPage }) => {
  await owner.publish(Kind.Metadata, {}, JSON.stringify({ name: "Maya" }));
  for (const name of [h, "noisy", "sales"]) await owner.publish(Kind.CreateChannel, { h: name, name });
  sam = await owner.addMember("Sam");
  ids = [];
  for (const text of ["apples", "**pears**", "plums"]) ids.push(await sam.publish(Kind.Chat, { h }, text));
  page = await openAs(await newPage(), owner);
  await expect(message(page, "apples")).toContainText("Sam");
});

async function writeTo(from: Client, to: Client, text: string) {
  const opened = await from.post<{ message: string }>(
    "/events",
    from.sign(Kind.OpenConversation, [["p", to.pubkey]]),
  );
  await from.publish(Kind.Chat, { h: JSON.parse(opened.message.replace("response:", "")).channel_id }, text);
}

/** Returns a list that receives the text that is added to any polite live region. */
async function listen() {
  const heard: string[] = [];
  await page.exposeFunction("hear", (text: string) => heard.push(...text.split("\n")));
  await page.evaluate(() => {
    const report = ({ target, addedNodes }: MutationRecord) => {
      if (!(target as Element).closest("[aria-live=polite], [role=status]")) return;
      for (const node of addedNodes) Reflect.get(window, "hear")(node.textContent);
    };
    new MutationObserver((changes) => changes.forEach(report)).observe(document, {
      subtree: true,
      childList: true,
    });
  });
  return heard;
}

test("opening a channel is quiet, and a new message is spoken once", async ({ owner }) => {
  const heard = await listen();
  await link(page, "sales").click();
  await link(page, h).click();
  await say(page, "mine");
  const kim = await owner.addMember("Kim");
  await kim.publish(Kind.Chat, { h }, "**one**");
  await kim.publish(Kind.Chat, { h, p: owner.pubkey }, "@Maya two");
  await kim.publish(Kind.Chat, { h }, "three");
  await expect.poll(() => heard).toEqual(["Kim: one", "Kim: @Maya two", "Kim: three"]);
});

test("mentions and direct messages elsewhere are spoken, unless the channel is muted", async ({ owner }) => {
  await link(page, "noisy").click();
  await chooseFromMenu(channelMenu(page), "Mute");
  await expect(link(page, "noisy")).toHaveAttribute("data-quiet", "true");
  await link(page, h).click();
  const heard = await listen();
  await sam.publish(Kind.Chat, { h: "noisy", p: owner.pubkey }, "@Maya muted");
  await sam.publish(Kind.Chat, { h: "sales" }, "chatter");
  await sam.publish(Kind.Chat, { h: "sales", p: owner.pubkey }, "@Maya look");
  await writeTo(sam, owner, "psst");
  await expect.poll(() => heard).toEqual(["Sam in #sales: @Maya look", "Sam in a direct message: psst"]);
});

test("beside an open thread, the channel's messages are spoken with their place", async () => {
  const root = ids[0] as string;
  await page.goto(`${sam.origin}/#/channels/${h}/${root}`);
  await expect(message(page, "apples")).toHaveCount(2);
  const heard = await listen();
  await sam.publish(Kind.Chat, { h }, "outside");
  await sam.publish(Kind.Chat, { h, e: [root, "", "reply"] }, "inside");
  await sam.publish(Kind.Chat, { h, e: [root, "", "reply"], broadcast: "1" }, "both");
  await expect.poll(() => heard).toEqual(["Sam in #general: outside", "Sam: inside", "Sam: both"]);
});

test("the focus outlasts archiving, the trash and a ban", async ({ owner, newPage }) => {
  for (const name of [h, "sales"]) await owner.publish(Kind.PutUser, { h: name, p: sam.pubkey });
  const page = await openAs(await newPage(), sam);
  await expect(message(page, "plums")).toBeVisible();
  await composer(page).press("a");
  await owner.publish(Kind.EditMetadata, { h, archived: "true" });
  await expect(page.locator(".message:focus")).toBeVisible();
  await link(page, "sales").press("Enter");
  await expect(composer(page)).toBeFocused();
  await owner.publish(Kind.DeleteChannel, { h: "sales" });
  await expect(page.getByRole("heading", { name: "Channel", exact: true })).toBeFocused();
  await owner.publish(Kind.Ban, { p: sam.pubkey });
  await expect(page.locator(".welcome h1")).toBeFocused();
});

test("a row is named by its author and text, and only the current row has buttons", async () => {
  await composer(page).press("Shift+Tab");
  await page.keyboard.press("ArrowUp");
  await expect(page.locator(":focus")).toHaveAccessibleName("Sam: pears");
  await expect(button(page, "More actions")).toHaveCount(1);
  await sam.publish(Kind.MessageEdit, { h, e: ids[1] as string }, "peaches");
  await expect(page.locator(":focus")).toHaveAccessibleName("Sam: peaches");
});

for (const width of [1360, 800]) {
  test(`closing a thread returns the focus to its message, at ${width} pixels`, async () => {
    await page.setViewportSize({ width, height: 820 });
    await message(page, "pears").focus();
    await button(message(page, "pears"), "Reply in thread").press("Enter");
    await expect(field(page, "Reply")).toBeFocused();
    await page.keyboard.press("Escape");
    await expect(message(page, "pears")).toBeFocused();
  });
}

test("a deleted message passes the focus to its neighbor, and the last one to the heading", async () => {
  await message(page, "apples").focus();
  await button(message(page, "apples"), "More actions").press("Enter");
  await page.getByRole("menuitem", { name: "Delete" }).press("Enter");
  await button(page.getByRole("dialog"), "Delete").press("Enter");
  await expect(message(page, "pears")).toBeFocused();
  await page.keyboard.press("ArrowDown");
  await expect(message(page, "plums")).toBeFocused();
  await sam.publish(Kind.Deletion, { h, e: ids[2] as string });
  await expect(message(page, "pears")).toBeFocused();
  await sam.publish(Kind.Deletion, { h, e: ids[1] as string });
  await expect(page.getByRole("heading", { name: h })).toBeFocused();
});

test("a dialog takes the focus from its menu, and returns it to the menu's button", async () => {
  await channelMenu(page).press("Enter");
  await page.getByRole("menuitem", { name: "Edit channel" }).press("Enter");
  await expect(page.getByRole("menu")).toBeHidden();
  await expect(field(page, "Topic")).toBeFocused();
  await page.keyboard.press("Escape");
  await expect(channelMenu(page)).toBeFocused();
});

test("Shift+Tab leads to the message that a link has opened", async () => {
  for (let n = 0; n < 20; n++) await sam.publish(Kind.Chat, { h }, `note ${n}\nand\nmore`);
  await page.goto(`${sam.origin}/#/m/${ids[1]}`);
  await expect(button(page, "Jump to latest")).toBeVisible();
  await composer(page).press("Shift+Tab");
  await expect(message(page, "pears")).toBeFocused();
});

test("F6 moves between the regions, and a card that leaves passes the focus on", async ({ owner }) => {
  for (const next of [link(page, h), message(page, "plums"), composer(page)]) {
    await page.keyboard.press("F6");
    await expect(next).toBeFocused();
  }
  await page.keyboard.press("Shift+F6");
  await expect(message(page, "plums")).toBeFocused();

  await writeTo(sam, owner, "psst");
  await writeTo(await owner.addMember("Kim"), owner, "psst");
  await link(page, "Inbox").press("Enter");
  await expect(message(page, "psst")).toHaveCount(2);
  for (const key of ["F6", "Tab"]) await page.keyboard.press(key);
  await expect(button(page, "Mark as read").first()).toBeFocused();
  await page.keyboard.press("Enter");
  await expect(message(page, "psst")).toHaveCount(1);
  await expect(message(page, "psst")).toBeFocused();
  await page.keyboard.press("Control+/");
  await expect(page.getByRole("dialog")).toContainText("F6");
});

function luminance(color: string): number {
  const linear = (value: number) => (value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4);
  const [r = 0, g = 0, b = 0] = (color.match(/[\d.]+/g) ?? []).map((value) => linear(Number(value) / 255));
  return 0.2126 * r + 0.7152 * g + 0.0722 * b;
}

/** Returns the contrast between one of an element's colors and the nearest opaque background. */
async function contrast(target: Locator, property: "color" | "outlineColor" | "borderTopColor") {
  const colors = await target.evaluate((element, property) => {
    let below: Element = element;
    while (below.parentElement && !getComputedStyle(below).backgroundColor.startsWith("rgb("))
      below = below.parentElement;
    return [getComputedStyle(element)[property], getComputedStyle(below).backgroundColor];
  }, property);
  const values = colors.map((color) => luminance(color) + 0.05);
  return Math.max(...values) / Math.min(...values);
}

async function expectOutline(target: Locator) {
  await expect.soft(target).not.toHaveCSS("outline-style", "none");
  expect.soft(await contrast(target, "outlineColor")).toBeGreaterThan(3);
}

for (const colorScheme of ["light", "dark"] as const) {
  for (const forcedColors of ["none", "active"] as const) {
    test(`states can be seen in the ${colorScheme} theme, with forced colors ${forcedColors}`, async ({
      owner,
    }) => {
      await page.emulateMedia({ colorScheme, forcedColors });
      const e = await sam.publish(Kind.Chat, { h, p: owner.pubkey }, "@Maya look");
      await owner.publish(Kind.Reaction, { h, e }, "🎉");
      await expectOutline(button(page, "🎉 1"));
      expect.soft(await contrast(message(page, "look").getByText("@Maya"), "color")).toBeGreaterThan(4.5);
      await composer(page).fill("@");
      await page.keyboard.press("ArrowDown");
      await expectOutline(page.getByRole("option", { selected: true }));
      await composer(page).fill("");
      await page.keyboard.press("Control+k");
      await expectOutline(page.getByRole("option", { selected: true }));
      expect.soft(await contrast(page.locator(".composer"), "borderTopColor")).toBeGreaterThan(3);
    });
  }
}

test("every control is within reach at 400% zoom", async () => {
  await page.setViewportSize({ width: 320, height: 256 });
  const expectReachable = async (controls: Locator) => {
    await expect(controls.first()).toBeVisible();
    for (const control of await controls.all()) {
      await control.focus();
      await control.scrollIntoViewIfNeeded();
      await expect(control).toBeInViewport({ ratio: 0.9 });
    }
    expect(await page.evaluate(() => document.documentElement.scrollHeight)).toBe(256);
  };
  await channelMenu(page).click();
  await expectReachable(page.getByRole("menuitem"));
  await page.keyboard.press("Escape");
  await composer(page).fill(":smi");
  await expect(page.getByRole("option").first()).toBeInViewport();
  await page.keyboard.press("ArrowUp");
  await expect(page.getByRole("option", { selected: true })).toBeInViewport({ ratio: 0.9 });
  await composer(page).fill("line\n".repeat(12));
  await expectReachable(button(page, "Send"));
  await page.getByRole("button", { name: "Open navigation" }).click();
  await expectReachable(page.getByRole("navigation").locator("a, button"));
});
