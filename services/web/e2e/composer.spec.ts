import { expect, type Locator, type Page } from "@playwright/test";
import { npubEncode } from "nostr-tools/nip19";
import type { Client } from "../demo/client";
import { type Event, Kind, tagValues } from "../src/relay/events";
import { check } from "./check";
import {
  act,
  button,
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

/** Waits until the relay has an event that contains text. */
async function stored(reader: Client, text: string, kind: number = Kind.Chat): Promise<Event> {
  const find = async () =>
    (await reader.post<Event[]>("/query", [{ kinds: [kind] }])).find(({ content }) => content.includes(text));
  await expect.poll(find).toBeDefined();
  return (await find()) as Event;
}

const option = (page: Page, name: string) => page.getByRole("option", { name });

/** Dispatches a paste or a drop with a file, and reports whether the app prevented the default. */
function transfer(target: Locator, type: "paste" | "drop", filename: string, text = "") {
  return target.evaluate(
    (element, { type, filename, text }) => {
      const data = new DataTransfer();
      data.items.add(new File([filename], filename));
      if (text) data.setData("text/plain", text);
      const init = { bubbles: true, cancelable: true, clipboardData: data, dataTransfer: data };
      return !element.dispatchEvent(
        type === "paste" ? new ClipboardEvent(type, init) : new DragEvent(type, init),
      );
    },
    { type, filename, text },
  );
}

test("a mention tags the person who was picked, and nobody else", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  const samLee = await owner.addMember("Sam Lee");
  await owner.addMember("Kim");
  const kim = await owner.addMember("Kim");
  await owner.publish(Kind.Ban, { p: (await owner.addMember("Samantha")).pubkey });
  await owner.publish(Kind.CreateChannel, { h: "secret", name: "secret", private: [] });
  await sam.publish(Kind.CreateChannel, { h: "design", name: "design" });
  const page = await openAs(await newPage(), owner);
  const tagged = async (text: string, kind?: number) => tagValues(await stored(owner, text, kind), "p");

  await test.step("pasted text, before any name has loaded", async () => {
    await composer(page).evaluate(async (input) => {
      input.focus();
      document.execCommand("insertText", false, "zero @Sam Lee!");
      await Promise.resolve(); // React renders in a microtask
      input.dispatchEvent(new KeyboardEvent("keydown", { key: "Enter", bubbles: true }));
    });
    expect(await tagged("zero")).toEqual([samLee.pubkey]);
  });

  await test.step("a name that starts with another name", async () => {
    await composer(page).fill("one @sa");
    await expect(page.getByRole("option"), "the banned user is not suggested").toHaveText(["Sam", "Sam Lee"]);
    await option(page, "Sam Lee").click();
    await page.keyboard.press("Enter");
    expect(await tagged("one")).toEqual([samLee.pubkey]);
    await expect(message(page, "one").locator("mark")).toHaveText("@Sam Lee");

    await page.keyboard.type("two @Sam");
    await page.keyboard.press("Enter");
    await page.keyboard.type("Lee is here");
    await page.keyboard.press("Enter");
    expect(await tagged("two")).toEqual([sam.pubkey]);
  });

  await test.step("code and addresses", async () => {
    await say(page, "three `root@Sam` `@Sam` root@Sam @Samuel https://example.com/@Sam\n```\n@channel\n```");
    expect((await stored(owner, "three")).tags.map(([name]) => name)).toEqual(["h", "syntax", "nonce"]);
  });

  await test.step("people with the same name", async () => {
    await composer(page).fill("four @Kim ");
    await expect(page.getByText("Several people are named Kim")).toBeVisible();
    await page.keyboard.press("Backspace");
    await option(page, npubEncode(kim.pubkey).slice(-6)).click();
    await page.reload();
    await composer(page).press("Enter");
    expect(await tagged("four")).toEqual([kim.pubkey]);
  });

  await test.step("everyone, and a channel", async () => {
    await composer(page).fill("five @here @channel see #des");
    await option(page, "design").click();
    await page.keyboard.press("Enter");
    expect(tagValues(await stored(owner, "five"), "mention")).toEqual(["here", "channel"]);
    await expect(link(message(page, "five"), "#design")).toHaveAttribute("href", "#/channels/design");
  });

  await test.step("an edit", async () => {
    await composer(page).press("ArrowUp");
    await page.keyboard.type(" and @Sam L");
    await option(page, "Sam Lee").click();
    await page.keyboard.press("Enter");
    expect(await tagged("#design and @Sam Lee", Kind.MessageEdit)).toEqual([samLee.pubkey]);
    await expect(button(message(page, "five"), "@Sam Lee")).toBeVisible();
    await expect(composer(page)).toBeFocused();
  });

  await test.step("someone outside a private channel", async () => {
    await link(page, "secret").click();
    await field(page, "Message #secret").fill("hello @Sam Lee!");
    await expect(page.getByText("Sam Lee is not in this channel and will not see this")).toBeVisible();
    await page.keyboard.press("Enter");
    await expect(message(page, "hello")).toBeVisible();
    await check(page, "composer-outsider", "Sam Lee is not in this channel");
    await button(page, "Add to channel").click();
    await expect(page.getByText("Added Sam Lee. Mention them again")).toBeVisible();
    await expect(button(page, "Add to channel")).toBeHidden();
  });

  await test.step("namesakes among the recipients of a direct message", async () => {
    await button(page, "New direct message").click();
    await field(page, "People").fill("Kim");
    await expect(option(page, `Kim (${npubEncode(kim.pubkey).slice(-6)})`)).toBeVisible();
  });
});

test("typed work survives another tab and a stray click", async ({ owner, newPage }) => {
  const first = await openAs(await newPage(), owner);
  await composer(first).fill("unfinished");
  const second = await openAs(await first.context().newPage(), owner);
  await expect(composer(second)).toHaveValue("unfinished");
  await say(second, "from the second tab");
  await expect(message(first, "from the second tab")).toBeVisible();
  await second.close();
  await first.reload();
  await expect(composer(first)).toHaveValue("unfinished");

  await openScreen(first, "Workflows");
  await link(first, "New workflow").click();
  await field(first, "Definition").press("ControlOrMeta+End");
  await first.keyboard.insertText("# unsaved");
  await link(first, "general").click();
  await button(first.getByRole("dialog"), "Close").click();
  await expect(field(first, "Definition")).toContainText("# unsaved");
  await link(first, "general").click();
  await submitDialog(first, "Discard");
  await expect(composer(first)).toHaveValue("unfinished");
});

test("the composer handles code, input methods, files and emoji", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(), owner);

  await test.step("Enter in a code block starts a new line", async () => {
    await composer(page).pressSequentially("```go\nx := 1\n```\n");
    expect((await stored(owner, "```go")).content).toBe("```go\nx := 1\n```");
  });

  await test.step("the Enter that ends a composition does not send", async () => {
    await composer(page).fill("日本");
    await composer(page).dispatchEvent("keydown", { key: "Enter", keyCode: 229 });
    await expect(composer(page)).toHaveValue("日本");
  });

  await test.step("paste and drop", async () => {
    expect(await transfer(composer(page), "paste", "cells.png", "a\tb"), "the text is pasted").toBe(false);
    expect(await transfer(composer(page), "paste", "copied.txt", "copied.txt")).toBe(true);
    expect(await transfer(page.getByRole("log"), "drop", "dropped.txt")).toBe(true);
    await expect(page.locator(".pending-file")).toHaveCount(2);
    await button(page, "Send").click();
    await expect(message(page, "日本")).toContainText(/copied\.txt.*dropped\.txt|dropped\.txt.*copied\.txt/);
  });

  await test.step("an edit hides the attachments' links and starts at the end", async () => {
    await act(message(page, "日本"), "Edit");
    await page.keyboard.type("go");
    await expect(field(page, "Edit message")).toHaveValue("日本go");
    await button(page, "Save").click();
    await expect(message(page, "(edited)")).toContainText("dropped.txt");
  });

  await test.step("emoji and formatting", async () => {
    await composer(page).pressSequentially(":tad");
    await option(page, ":tada:").click();
    await page.keyboard.type(":rocket: ");
    await button(page, "Insert emoji").click();
    await button(page, "Change skin tone (Light)").click();
    await expect(page.getByRole("gridcell", { name: "thumbs up" })).toHaveText("👍🏻");
    await page.getByRole("searchbox", { name: "Search emoji" }).fill("avocado");
    await expect(page.getByRole("gridcell", { selected: true })).toHaveText("🥑");
    await page.keyboard.press("Enter");
    await page.keyboard.type(" ");
    await page.keyboard.press("ControlOrMeta+b");
    await page.keyboard.type("done");
    await expect(composer(page)).toHaveValue("🎉 🚀 🥑 **done**");
    await button(page, "Preview").click();
    await expect(page.getByRole("figure").locator("strong")).toHaveText("done");
    await owner.publish(Kind.Chat, general, "codes :bee: `:bee:` 1:100:2");
    await expect(message(page, "codes")).toContainText("codes 🐝 :bee: 1:100:2");
  });

  await test.step("long code is collapsed and keeps its layout", async () => {
    const code = Array.from({ length: 300 }, (_, i) => `    line(${i}, "${"x".repeat(50)}")`).join("\n");
    await owner.publish(Kind.Chat, general, `**Long** listing\n\`\`\`js\n${code}\n\`\`\``);
    const listing = message(page, "listing");
    await expect(listing.locator("code.language-js"), "the worker has replaced the preview").toBeVisible();
    expect(await listing.locator("pre").textContent()).toBe(`${code}\n`);
    await expect(listing.locator("strong")).toHaveText("Long");
    expect((await listing.boundingBox())?.height).toBeLessThan(400);
    await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    await button(listing, "Copy").click();
    expect(await page.evaluate(() => navigator.clipboard.readText())).toBe(code);
    await button(listing, "Show all 300 lines").click();
    expect((await listing.boundingBox())?.height).toBeGreaterThan(3000);
  });
});
