// Catching up with many channels in one place.

import { expect, type Page } from "@playwright/test";
import type { Client } from "../demo/client";
import { seed } from "../demo/seed";
import { bringNews, news, seedTeams } from "../demo/teams";
import { Kind } from "../src/relay/events";
import type { UnreadSummary } from "../src/relay/schema";
import { check } from "./check";
import { act, button, composer, link, message, openAs, phone, say, test } from "./fixtures";

const region = (page: Page, name: string) => page.getByRole("region", { name, exact: true });
const cards = (page: Page) => region(page, "Unread channels").getByRole("article");
const card = (page: Page, h: string) => page.getByRole("article", { name: `#${h}`, exact: true });

/** Returns the relay's number of unread messages by channel, and under "thread". */
async function stored(user: Client) {
  const { channels, threads } = await user.get<UnreadSummary>("/api/unread");
  const counts = [...channels, ...threads].map(({ channel, thread, unread }) => [
    thread ? "thread" : channel,
    unread,
  ]);
  return Object.fromEntries(counts);
}

/** Starts in the inbox, because a channel on screen would be read. */
const openInbox = (page: Page, user: Client) => openAs(page, user, "/inbox");

test("a member of the demo's 30 channels reads, answers and clears 12 in the inbox", async ({
  owner,
  newPage,
}) => {
  const team = await seed(owner);
  await seedTeams(owner);
  const sam = await owner.addMember("Sam");
  for (const h of ["general", "engineering", "incidents", "random", "proposals"])
    await sam.publish(Kind.JoinRequest, { h });
  await bringNews(owner, team, sam.pubkey);
  const page = await openInbox(await newPage(), sam);
  const paths: string[] = [];
  page.on("framenavigated", () => paths.push(new URL(page.url()).hash));
  await expect(page.getByRole("navigation").getByRole("listitem")).toHaveCount(30);
  await expect(cards(page)).toHaveCount(12);
  await expect(link(page.getByRole("navigation"), "Inbox")).toHaveText("Inbox");
  await check(page, "inbox-channels", "keeps a cart for a week");

  for (const [h, texts] of Object.entries(news)) {
    await card(page, h).scrollIntoViewIfNeeded();
    await expect(card(page, h).locator(".markdown")).toHaveText(
      texts.slice(0, 10).map((text) => text.replaceAll("**", "")),
    );
  }
  expect(Object.keys(await stored(sam)), "a preview marks nothing").toHaveLength(12);

  await test.step("answer in a channel and in a thread beside the list", async () => {
    await link(card(page, "team-design"), "#team-design").press("Enter");
    await expect(composer(page)).toBeFocused();
    await say(page, "Place order");
    await expect(cards(page)).toHaveCount(11);
    await expect(page).toHaveTitle(/Inbox/);
    await check(page, "inbox-beside", "Which label is clearer");
    await page.keyboard.press("Alt+ArrowDown");
    await expect(page).toHaveURL(/#\/inbox\/channels\/team-finance$/);
    await card(page, "project-receipts").getByText("Who has an hour").click();
    await act(message(region(page, "Channel"), "Who has an hour"), "Reply in thread");
    await say(region(page, "Thread"), "I do");
    await expect(cards(page)).toHaveCount(10);
    await composer(page).press("Escape");
    await link(region(page, "Channel"), "1 reply").click();
    await button(page, "Close thread").click();
    await button(page, "Back to Inbox").click();
    const answers = await owner.post<{ content: string }[]>("/query", [
      { kinds: [Kind.Chat], authors: [sam.pubkey] },
    ]);
    expect(answers.map(({ content }) => content).sort()).toEqual(["I do", "Place order"]);
  });

  await button(page, "Mark #team-sales as read").click();
  await expect(cards(page)).toHaveCount(9);
  await button(page, "Mark all as read").click();
  await expect(cards(page)).toHaveCount(0);
  await expect.poll(() => stored(sam)).toEqual({});
  expect(paths.filter((path) => !path.startsWith("#/inbox"))).toEqual([]);
});

test("marking all as read spares what needs attention, and what arrives later", async ({
  owner,
  newPage,
}) => {
  const sam = await owner.addMember("Sam");
  for (const h of ["plain", "named", "muted"]) await owner.publish(Kind.CreateChannel, { h, name: h });
  await owner.post("/api/notifications/preferences", { channels: { muted: "none" } });
  const root = await owner.publish(Kind.Chat, { h: "plain" }, "question");
  await sam.publish(Kind.Chat, { h: "plain", e: [root, "", "reply"] }, "answer");
  for (const h of ["plain", "named", "muted"]) await sam.publish(Kind.Chat, { h }, "before");
  await sam.publish(Kind.Chat, { h: "named", p: owner.pubkey }, "for you");
  await sam.publish(Kind.Chat, { h: "named" }, "after");
  const opened = await sam.post<{ message: string }>(
    "/events",
    sam.sign(Kind.OpenConversation, [["p", owner.pubkey]]),
  );
  const direct = JSON.parse(opened.message.replace("response:", "")).channel_id;
  await sam.publish(Kind.Chat, { h: direct }, "psst");

  const page = await openInbox(await newPage(phone), owner);
  await expect(cards(page)).toHaveCount(2);
  await expect(page).toHaveTitle(/^\(3\) Inbox/);
  await page.route(
    "**/api/read",
    async (route) => {
      await sam.publish(Kind.Chat, { h: "plain" }, "later");
      await route.continue();
    },
    { times: 1 },
  );
  await button(page, "Mark all as read").tap();
  await expect.poll(() => stored(owner)).toEqual({ plain: 1, named: 2, muted: 1, thread: 1, [direct]: 1 });
  await card(page, "plain").scrollIntoViewIfNeeded();
  await expect(card(page, "plain").locator(".markdown")).toHaveText(["later"]);
  await expect(page).toHaveTitle(/^\(3\) Inbox/);

  await test.step("on a phone, a thread takes the place of the list until the user goes back", async () => {
    await link(page, "1 new reply").tap();
    await expect(page.getByRole("heading", { level: 1 })).toHaveText("Thread");
    await expect(page).toHaveTitle(/^\(2\) Inbox/);
    await button(page, "Back to Inbox").tap();
    await expect(region(page, "Mentions")).toContainText("for you");
  });
});

test("of 120 unread channels, the inbox fetches only the previews on screen", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  const ids = Array.from({ length: 120 }, (_, i) => `team-${i}`);
  for (const h of ids) await owner.publish(Kind.CreateChannel, { h, name: h });
  for (const h of ids) await sam.publish(Kind.Chat, { h }, `news of ${h}`);
  await sam.publish(Kind.CreateChannel, { h: "secret", name: "secret", visibility: "private" });
  await sam.publish(Kind.PutUser, { h: "secret", p: owner.pubkey });
  const e = await sam.publish(Kind.Chat, { h: "secret" }, "first");
  const page = await newPage();
  const fetched: string[] = [];
  page.on("request", (request) => {
    if (request.url().endsWith("/api/history")) fetched.push(`#${request.postDataJSON().channel}`);
  });
  const expectOnlyOnScreen = async (action: () => Promise<unknown>) => {
    fetched.length = 0;
    await action();
    await expect(async () => {
      const onScreen = await cards(page).evaluateAll((all) =>
        all.flatMap((each) => {
          const { top, bottom } = each.getBoundingClientRect();
          const view = each.closest(".page-body")?.getBoundingClientRect() as DOMRect;
          return top <= view.bottom && bottom >= view.top ? [each.ariaLabel] : [];
        }),
      );
      expect(onScreen.length).toBeGreaterThan(2);
      expect(fetched.toSorted()).toEqual(onScreen.sort());
    }).toPass({ timeout: 30_000 });
  };
  await expectOnlyOnScreen(() => openInbox(page, owner));
  await expect(cards(page)).toHaveCount(121);

  await test.step("a preview follows live events without a request", async () => {
    await expect(card(page, "secret")).toContainText("first");
    await sam.publish(Kind.MessageEdit, { h: "secret", e }, "edited");
    await sam.publish(Kind.Chat, { h: "secret" }, "second");
    await expect(card(page, "secret").locator(".markdown")).toHaveText(["edited", "second"]);
    await sam.publish(Kind.Deletion, { h: "secret", e });
    await expect(card(page, "secret").locator(".markdown")).toHaveText(["second"]);
    expect(fetched.filter((name) => name === "#secret")).toHaveLength(1);
  });

  await expectOnlyOnScreen(() => cards(page).last().scrollIntoViewIfNeeded());
  await expectOnlyOnScreen(async () => {
    await page.context().setOffline(true);
    await expect(page.getByText("Reconnecting")).toBeVisible();
    await page.context().setOffline(false);
  });
  await sam.publish(Kind.RemoveUser, { h: "secret", p: owner.pubkey });
  await expect(card(page, "secret")).toHaveCount(0);
  await button(page, "Mark all as read").click();
  await expect(page.getByText("You are all caught up")).toBeVisible();
  await expect.poll(() => stored(owner)).toEqual({});
});
