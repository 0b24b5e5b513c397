// Scripts other than Latin, keyboards other than the US one, and the browser's page translation.

import { expect, type Locator, type Page } from "@playwright/test";
import { type Event, Kind, tagValues } from "../src/relay/events";
import { check } from "./check";
import { button, composer, link, message, openAs, say, test } from "./fixtures";

const general = { h: "general" };
const typed = { ...general, syntax: "chat" };

test.beforeEach(({ owner }) => owner.publish(Kind.CreateChannel, { ...general, name: "general" }));

/** Returns the horizontal center of the first occurrence of text in an element. */
const positionOf = (element: Locator, text: string) =>
  element.evaluate((root, text) => {
    const nodes = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
    while (nodes.nextNode() && !nodes.currentNode.textContent?.includes(text));
    const start = nodes.currentNode.textContent?.indexOf(text) ?? 0;
    const range = new Range();
    range.setStart(nodes.currentNode, start);
    range.setEnd(nodes.currentNode, start + text.length);
    const { x, width } = range.getBoundingClientRect();
    return x + width / 2;
  }, text);

test("a Japanese conversation has mentions, links and emphasis", async ({ owner, newPage }) => {
  await owner.publish(Kind.Metadata, {}, JSON.stringify({ name: "山本" }));
  await owner.publish(Kind.CreateChannel, { h: "dev", name: "開発" });
  const tanaka = await owner.addMember("田中");
  const hanako = await owner.addMember("佐藤花子");
  for (const member of [tanaka, hanako]) await member.publish(Kind.JoinRequest, general);
  await tanaka.publish(Kind.Chat, typed, "手順は https://example.com/docs。確認してください");
  await hanako.publish(Kind.Chat, typed, "これは**「重要」**です。`--force`は_使わない_でください。");
  const page = await openAs(await newPage(), owner);
  const tagged = async (text: string) => {
    const events = await owner.post<Event[]>("/query", [{ kinds: [Kind.Chat] }]);
    return events.filter(({ content }) => content.includes(text)).flatMap((event) => tagValues(event, "p"));
  };

  await say(page, "@田中さん、明日お願いします");
  await expect.poll(() => tagged("明日")).toEqual([tanaka.pubkey]);
  await composer(page).fill("お疲れ様です。＠花子");
  await page.getByRole("option", { name: "佐藤花子" }).click();
  await page.keyboard.press("Backspace");
  await page.keyboard.insertText("さん、続きは＃開");
  await page.getByRole("option", { name: "開発" }).click();
  await page.keyboard.insertText("で");
  await page.keyboard.press("Enter");
  await expect.poll(() => tagged("お疲れ様")).toEqual([hanako.pubkey]);
  await expect(message(page, "お疲れ様").locator("mark")).toHaveText(["@佐藤花子", "#開発"]);
  await expect(link(page, "example.com")).toHaveAttribute("href", "https://example.com/docs");
  await expect(message(page, "重要").locator("strong, em")).toHaveText(["「重要」", "使わない"]);
  await check(page, "japanese", "お疲れ様");
});

test("each line of an Arabic conversation has its own direction", async ({ owner, newPage }) => {
  await owner.publish(Kind.Metadata, {}, JSON.stringify({ name: "ليلى" }));
  await owner.publish(Kind.EditMetadata, { ...general, topic: "إصدار v2 يوم الخميس!" });
  const ahmad = await owner.addMember("أحمد");
  await ahmad.publish(Kind.JoinRequest, general);
  await ahmad.publish(Kind.Chat, typed, "لا تستخدم `--force` هنا، انظر https://example.com/docs/، شكرا!");
  const e = await ahmad.publish(Kind.Chat, typed, "Status:");
  await ahmad.publish(Kind.MessageEdit, { ...typed, e }, "Status:\nاكتمل النشر!");
  await ahmad.publish(Kind.Chat, typed, "- مراجعة **الكود**\n- تحديث الوثائق\n\n> هل انتهينا؟");
  const page = await openAs(await newPage(), owner);
  await say(page, "@أحمد، شكرا لك!");
  await expect(message(page, "شكرا لك").locator("mark")).toHaveText("@أحمد");

  const code = message(page, "force").locator("code");
  expect.soft(await positionOf(code, "--")).toBeLessThan(await positionOf(code, "force"));
  const status = message(page, "اكتمل").locator(".markdown");
  expect.soft(await positionOf(status, ":")).toBeGreaterThan(await positionOf(status, "Status"));
  expect.soft(await positionOf(status, "!")).toBeLessThan(await positionOf(status, "النشر"));
  await composer(page).fill("متى الاجتماع؟");
  await check(page, "arabic", "شكرا لك");
});

test("shortcuts follow the layout, and leave an input method's keys alone", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(), owner);
  const press = (init: object) => page.locator(":focus").dispatchEvent("keydown", init);
  await composer(page).focus();
  await press({ key: "لا", code: "KeyB", ctrlKey: true });
  await expect.soft(composer(page)).toHaveValue("****");
  await press({ key: "/", code: "Digit7", ctrlKey: true, shiftKey: true });
  await expect.soft(page.getByRole("dialog", { name: "Keyboard shortcuts" })).toBeVisible();
  await press({ key: "ن", code: "KeyK", ctrlKey: true });
  const name = page.getByRole("combobox");
  await name.fill("gen");
  for (const key of ["Enter", "Escape"]) await name.dispatchEvent("keydown", { key, keyCode: 229 });
  await name.pressSequentially("eral");
  await expect(name).toHaveValue("general");
});

/**
 * Translates the page into capitals as Chrome does: from a script with its own view of the DOM, which
 * replaces each run of text nodes with font elements and follows later changes.
 */
async function translate(page: Page) {
  const translator = () => {
    const run = () => {
      const nodes = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
      const texts: Text[] = [];
      while (nodes.nextNode()) texts.push(nodes.currentNode as Text);
      for (const text of texts) {
        if (!text.parentElement?.translate || text.parentElement.closest("font, script, style, textarea"))
          continue;
        const font = document.createElement("font");
        font.appendChild(document.createElement("font")).textContent = text.wholeText.toUpperCase();
        while (text.nextSibling instanceof Text) text.nextSibling.remove();
        text.before(font);
        text.remove();
      }
    };
    new MutationObserver(() => requestAnimationFrame(run)).observe(document.body, {
      childList: true,
      subtree: true,
    });
    run();
  };
  const devtools = await page.context().newCDPSession(page);
  const { frameTree } = await devtools.send("Page.getFrameTree");
  const world = await devtools.send("Page.createIsolatedWorld", { frameId: frameTree.frame.id });
  await devtools.send("Runtime.evaluate", {
    expression: `(${translator})()`,
    contextId: world.executionContextId,
  });
}

test("a translated page keeps working, and its text keeps changing", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  await sam.publish(Kind.JoinRequest, general);
  const e = await sam.publish(Kind.Chat, { ...general, steps: ["done", "4"] }, "Run `make test` first");
  const reply = () => sam.publish(Kind.Chat, { ...general, e: [e, "", "reply"] }, "a reply");
  await reply();
  await sam.publish(Kind.Reaction, { ...general, e }, "👍");
  const page = await openAs(await newPage(), owner);
  const row = page.locator(`[data-row="${e}"]`);
  await expect(row).toContainText("1 reply");
  await translate(page);
  await expect(row).toContainText(/Sam.*RUN make test FIRST/s);

  await test.step("text changes", async () => {
    await reply();
    await owner.publish(Kind.Reaction, { ...general, e }, "👍");
    await expect.soft(row.locator(".thread-link")).toHaveText(/^2 REPLIES/);
    await expect.soft(row.locator(".reaction")).toHaveText("👍 2");
  });

  await test.step("an icon changes beside text", async () => {
    await button(row, "4 STEPS").click();
    await expect(row.getByRole("region", { name: "Agent's steps" })).toBeVisible();
    await button(row, "4 STEPS").click();
    await expect(row.getByRole("region")).toBeHidden();
  });

  await test.step("typing goes on", async () => {
    await say(page, "still here");
    await expect(message(page, "still here")).toContainText("STILL HERE");
  });
});
