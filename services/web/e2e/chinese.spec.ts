// The choice of a language, and the app and its notifications in Simplified Chinese.

import { readFileSync } from "node:fs";
import { expect, type Page } from "@playwright/test";
import type { Client } from "../demo/client";
import { compile } from "../locales/catalog";
import { messageKey, Translator } from "../src/i18n/translator";
import { Kind, now } from "../src/relay/events";
import type { Account } from "../src/state/notifications";
import { check } from "./check";
import { psql } from "./cluster";
import { act, button, chooseFromMenu, field, link, message, openAs, phone, test } from "./fixtures";
import { startPushService } from "./pushService";

test.use({ sendsEmail: true });

const catalog = new Map(compile(readFileSync(new URL("../locales/zh-Hans.po", import.meta.url), "utf8")));
const translator = new Translator("zh-Hans", catalog, "zh-CN");

/** Returns what the app shows in Chinese for an English message. */
const zh = (english: string, values?: Record<string, string | number>, context?: string) =>
  translator.formatter(messageKey(english, context), english).format(values) as string;

const chinese = { locale: "zh-CN" };
/** page.route can miss the requests of a page that a service worker controls. */
const routed = { serviceWorkers: "block" } as const;
const catalogUrl = /\/assets\/zh-Hans.*\.json/;
const preferencesUrl = "**/api/notifications/preferences";

const storedLanguage = async (user: Client) =>
  (await user.get<Account>("/api/notifications")).preferences.language;
const expectLanguage = (page: Page, tag: string) => expect(page.locator("html")).toHaveAttribute("lang", tag);
const messageBox = (page: Page) => page.locator(".composer-text textarea").last();

/** Asserts that a text of the relay has the values, and that the rest of it is in Chinese. */
function expectChinese(text = "", ...values: string[]) {
  for (const value of values) expect(text).toContain(value);
  const rest = values.reduce((rest, value) => rest.replaceAll(value, ""), text);
  expect(rest).toMatch(/\p{sc=Han}/u);
  expect(rest).not.toMatch(/[a-z]/i);
}

test.beforeEach(async ({ owner }) => {
  await owner.publish(Kind.Metadata, {}, JSON.stringify({ name: "王芳" }));
  await owner.publish(Kind.CreateChannel, { h: "general", name: "general" });
});

test("a new member works and is notified in Chinese", async ({ owner, newPage, mailServer }) => {
  await owner.publish(Kind.CreateChannel, { h: "launch", name: "发布计划" });
  const { url } = await owner.post<{ url: string }>("/api/invites", {});
  const host = new URL(owner.origin).hostname;
  const service = await startPushService();
  const page = await newPage({ ...chinese, permissions: ["notifications"] });
  await page.addInitScript(service.script);
  const sidebar = page.getByRole("navigation");
  const send = async (text: string) => {
    await messageBox(page).fill(text);
    await messageBox(page).press("Enter");
    await expect(message(page, text)).toBeVisible();
  };

  await test.step("accept an invite", async () => {
    await page.goto(url);
    await field(page, zh("Your name")).fill("李明");
    await expectLanguage(page, "zh-Hans");
    await page.getByLabel(zh("I accept these terms")).check();
    await check(page, "zh-invite", zh("Accept invite"));
    await button(page, zh("Accept invite")).click();
    await page.getByLabel(zh("I have saved my key")).check();
    await check(page, "zh-key", zh("I have saved my key"));
    await button(page, zh("Continue")).click();
    await expect(sidebar).toBeVisible();
  });
  const p: string = await page.evaluate("JSON.parse(localStorage.session).state.pubkey");
  for (const h of ["general", "launch"]) await owner.publish(Kind.PutUser, { h, p });

  await test.step("post and reply", async () => {
    await link(sidebar, "general").click();
    await send("大家好，我是新来的李明。");
    await owner.publish(Kind.Chat, { h: "general" }, "欢迎！周五的评审你能参加吗？");
    await check(page, "zh-channel", "周五的评审");
    await message(page, "周五的评审").hover();
    await button(message(page, "周五的评审"), zh("Reply in thread")).click();
    await expect(page.getByRole("log")).toHaveCount(2);
    await send("可以，我会准时参加。");
    await check(page, "zh-thread", "准时参加");
  });

  await test.step("search", async () => {
    await page.goto(`${owner.origin}/#/search`);
    await page.getByPlaceholder(zh("Search messages")).fill("评审");
    await page.keyboard.press("Enter");
    await expect(page.getByRole("main").locator("mark")).toHaveText("评审");
    await check(page, "zh-search", "你能参加吗");
  });

  await test.step("catch up in Inbox", async () => {
    await owner.publish(Kind.Chat, { h: "launch" }, "发布时间改到下周二。");
    await link(sidebar, zh("Inbox")).click();
    const unread = page.getByRole("main").getByText("改到下周二");
    await expect(unread).toBeVisible();
    await check(page, "zh-inbox", "改到下周二");
    await button(page, zh("Mark all as read")).click();
    await expect(unread).toBeHidden();
  });

  await test.step("turn on push and email", async () => {
    await page.getByTitle(zh("Account"), { exact: true }).click();
    await page.getByRole("menuitem", { name: zh("Notifications"), exact: true }).click();
    await page.getByRole("switch", { name: zh("Push notifications") }).click();
    await expect(page.getByText(zh("Devices with push"))).toBeVisible();
    await field(page, zh("Email address")).fill("liming@example.com");
    await button(page, zh("Use this address")).click();
    await expect.poll(() => mailServer.received.length).toBe(1);
    const [mail] = mailServer.received;
    expectChinese(mail?.subject, host);
    expectChinese(mail?.body, host);
    await field(page, zh("Code", {}, "email verification")).fill(mail?.body.match(/\d{8}/)?.[0] ?? "");
    await button(page, zh("Verify address")).click();
    await check(page, "zh-notifications", zh("Remove address"));
  });

  await test.step("receive both", async () => {
    // The user leaves. Headless pages are always visible.
    const report = (active: boolean) =>
      page.waitForResponse((response) => response.request().postData() === JSON.stringify({ active }));
    await Promise.all([report(true), page.reload().then(() => link(sidebar, "general").hover())]);
    await Promise.all([
      report(false),
      page.evaluate(`Object.defineProperty(document, "hidden", { value: true, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"));`),
    ]);
    await owner.publish(Kind.Chat, { h: "launch", p }, "请看一下发布清单。");
    await expect.poll(() => service.requests.length).toBe(1);
    const push = JSON.parse(service.decrypt(service.requests[0]?.body ?? Buffer.of()));
    expect(push.body).toBe("请看一下发布清单。");
    expect(push.title).toBe("王芳（#发布计划）");
    const title = await page.context().serviceWorkers()[0]?.evaluate(`titleOf("$& {count}", 2)`);
    expect(title).toBe(zh("{title} ({count} new)", { title: "$& {count}", count: 2 }));

    await expect(() => {
      // This skips the 15 minutes for which email waits.
      psql(`UPDATE workflow.river_job SET state = 'available', scheduled_at = now()
        WHERE kind = 'digest' AND state IN ('available', 'scheduled')`);
      expect(mailServer.received).toHaveLength(2);
    }).toPass({ timeout: 60_000 });
    const digest = mailServer.received[1];
    expectChinese(digest?.subject, host);
    expectChinese(digest?.body.replace(/http:\S+/g, ""), host, "王芳", "#发布计划", "请看一下发布清单。");
    expect(digest?.headers).toMatch(/^Content-Type: text\/plain; charset=UTF-8$/im);
    expect(digest?.headers).toMatch(/^\p{ASCII}+$/u);
  });
});

test("the account menu overrides the browser's language and date format", async ({ owner, newPage }) => {
  const sentAt = now();
  await owner.publish(Kind.Chat, { h: "general" }, "hello", sentAt);
  const page = await newPage({ locale: "de-DE", timezoneId: "UTC" });
  const requests: string[] = [];
  page.on("request", (request) => requests.push(request.url()));
  const expectDates = async (locale: string) => {
    const format = new Intl.DateTimeFormat(locale, { dateStyle: "medium", timeZone: "UTC" });
    await expect(message(page, "hello").locator(`[title*="${format.format(sentAt * 1000)}"]`)).toBeVisible();
  };
  await openAs(page, owner);
  await expectDates("de-DE");
  await expectLanguage(page, "en");
  await expect.poll(() => storedLanguage(owner)).toBe("en");
  expect(requests.filter((url) => catalogUrl.test(url))).toEqual([]);

  await chooseFromMenu(page.getByTitle("Account"), "Language");
  await check(page, "language", "简体中文");
  await page.getByRole("radio", { name: "Same as the browser (English)" }).focus();
  for (const key of ["ArrowDown", "ArrowDown"]) await page.keyboard.press(key);
  await expect(page.getByRole("radio", { name: "简体中文" })).toBeChecked();
  await Promise.all([page.waitForEvent("load"), page.keyboard.press("Enter")]);
  await expectLanguage(page, "zh-Hans");
  await expectDates("zh-Hans");
  expect(await storedLanguage(owner)).toBe("zh-Hans");
  expect(requests.filter((url) => catalogUrl.test(url))).toHaveLength(1);

  // Another device keeps its own language, and leaves that of the notifications alone.
  const other = await newPage({ ...phone, ...routed });
  const saved: unknown[] = [];
  await other.route(preferencesUrl, (route) => {
    saved.push(route.request().postDataJSON());
    return route.continue();
  });
  await openAs(other, owner);
  await expect(message(other, "hello")).toBeVisible();
  await expectLanguage(other, "en");
  await button(other, "Open navigation").tap();
  await chooseFromMenu(other.getByTitle("Account"), "Language");
  await other.getByRole("radio", { name: "English", exact: true }).tap();
  await Promise.all([other.waitForEvent("load"), button(other, "Save").tap()]);
  expect(saved).toEqual([{ language: "en" }]);

  await chooseFromMenu(page.getByTitle(zh("Account"), { exact: true }), zh("Language"));
  await page.getByRole("radio").first().check();
  await button(page, zh("Save")).click();
  await expectLanguage(page, "en");
  await expectDates("de-DE");
});

test("a choice spares an edit, and is saved later if the relay refuses it", async ({ owner, newPage }) => {
  await owner.post("/api/notifications/preferences", { language: "en" });
  await owner.publish(Kind.Chat, { h: "general" }, "hello");
  const page = await openAs(await newPage(routed), owner);
  await page.route(preferencesUrl, (route) =>
    route.fulfill({ status: 400, json: { error: 'invalid: unknown field "language"' } }),
  );
  await act(message(page, "hello"), "Edit");
  await page.keyboard.type(" again");
  await chooseFromMenu(page.getByTitle("Account"), "Language");
  await page.getByRole("radio", { name: "简体中文" }).check();
  await button(page.getByRole("dialog"), "Save").click();
  await expectLanguage(page, "zh-Hans");
  await expect(page.getByRole("textbox", { name: zh("Edit message") })).toHaveValue("hello again");
  expect(await storedLanguage(owner)).toBe("en");

  await page.unroute(preferencesUrl);
  await page.reload();
  await expectLanguage(page, "zh-Hans");
  await expect.poll(() => storedLanguage(owner)).toBe("zh-Hans");
});

test("the app starts in English if its catalog fails to load", async ({ owner, newPage }) => {
  const page = await newPage({ ...chinese, ...routed });
  await page.route(catalogUrl, (route) => route.abort());
  await openAs(page, owner);
  await expect(page.getByText("No messages yet")).toBeVisible();
  await expectLanguage(page, "en");
  await expect.poll(() => storedLanguage(owner)).toBe("zh-Hans");
});

test("the relay's refusals of a form are explained in Chinese", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(chinese), owner);
  const alert = page.getByRole("dialog").getByRole("alert");
  await button(page, zh("New channel")).click();
  for (const [name, reason] of [
    ["general", "Another channel already has this name."],
    [" ", "Enter a name."],
  ] as const) {
    await page.locator("input[name=name]").fill(name);
    await button(page, zh("Create channel")).click();
    await expect(alert).toHaveText(zh(reason));
  }
  await page.reload();
  await chooseFromMenu(page.getByTitle(zh("Account")), new RegExp(`^${zh("Notifications")}`));
  for (const [values, reason] of [
    [{ start: "22:00", end: "22:00" }, /开始和结束时间/],
    [{ end: "07:00", zone: "Mars" }, /无法识别此时区/],
    [{ zone: "UTC", keywords: "x" }, /^关键词须为 2 到 \d+ 个字符。$/],
  ] as const) {
    for (const [name, value] of Object.entries(values)) await page.locator(`input[name=${name}]`).fill(value);
    await button(page, zh("Save preferences")).click();
    await expect(alert).toHaveText(reason);
  }
});
