import { expect, type Page } from "@playwright/test";
import { npubEncode } from "nostr-tools/nip19";
import type { Client } from "../demo/client";
import { type Event, Kind, now } from "../src/relay/events";
import { check } from "./check";
import {
  abandonDialog,
  button,
  chooseFromMenu,
  composer,
  field,
  link,
  message,
  openAs,
  submitDialog,
  test,
} from "./fixtures";

const general = { h: "general" };
const options = (page: Page) => page.getByRole("option");

test.beforeEach(({ owner }) => owner.publish(Kind.CreateChannel, { ...general, name: "general" }));

test("with 150 ms of latency and a cold cache, typing at once after a shortcut loses nothing", async ({
  owner,
  newPage,
}) => {
  const ben = await owner.addMember("Ben Ortiz");
  await ben.publish(Kind.CreateChannel, { h: "notes", name: "platform-release-notes" });
  await owner.publish(Kind.CreateChannel, { h: "ops", name: "ops" });
  await owner.publish(Kind.CreateChannel, { h: "sales", name: "sales" });
  await ben.publish(Kind.Chat, { h: "sales" }, "news");
  const root = await owner.publish(Kind.Chat, general, "mine");
  await ben.publish(Kind.Chat, { ...general, e: [root, "", "reply"] }, "an answer");

  const page = await newPage({ reducedMotion: "no-preference" }); // a transition can delay the focus
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("Network.enable");
  await devtools.send("Network.setCacheDisabled", { cacheDisabled: true });
  await devtools.send("Network.emulateNetworkConditions", {
    offline: false,
    latency: 150,
    downloadThroughput: -1,
    uploadThroughput: -1,
  });
  // A slow machine must not give a later script the time to arrive.
  await page.route(/assets\/(?!index-).*\.js/, (route) => route.abort());
  await openAs(page, owner);
  await expect(message(page, "mine")).toBeVisible();
  await expect(link(page, "sales 1 unread")).toBeVisible();

  const { keyboard } = page;
  const typeAfter = async (shortcut: string, text: string) => {
    await keyboard.press(shortcut);
    await keyboard.type(text);
  };
  const expectBox = (name: string, text: string) =>
    expect(page.getByPlaceholder(`Message ${name}`)).toHaveValue(text);
  const search = page.getByRole("searchbox");

  await test.step("search, from a channel, from a dialog and from itself", async () => {
    await typeAfter("Control+Shift+F", "rollback plan");
    await expect(search).toHaveValue("rollback plan");
    await keyboard.press("Shift+Tab");
    await typeAfter("Control+Shift+F", "once more");
    await expect(search).toHaveValue("once more");
    await keyboard.press("Control+/");
    await typeAfter("Control+Shift+F", "over a dialog");
    await expect(search).toHaveValue("over a dialog");
  });

  await test.step("the switcher, also to places that have yet to load", async () => {
    await typeAfter("Control+k", "general\nin general");
    await expectBox("#general", "in general");
    await typeAfter("Control+k", "ortiz ben\nonly for Ben");
    await expectBox("Ben Ortiz", "only for Ben");
    await typeAfter("Control+k", "release notes\nnot a member");
    await expectBox("#platform-release-notes", "not a member");
    await typeAfter("Control+k", "gen\n, again");
    await expectBox("#general", "in general, again");
  });

  await test.step("other channels, with and without a draft", async () => {
    await typeAfter("Alt+ArrowDown", "for ops");
    await expectBox("#ops", "for ops");
    await typeAfter("Alt+Shift+ArrowDown", "for sales");
    await expectBox("#sales", "for sales");
    await typeAfter("Alt+ArrowUp", " too");
    await expectBox("#ops", "for ops too");
    await keyboard.press("Control+/");
    await typeAfter("Escape", " and more");
    await expectBox("#ops", "for ops too and more");
    await keyboard.press("Alt+ArrowUp");
    await composer(page).fill("");
  });

  await test.step("emoji, an edit and a closed thread", async () => {
    await keyboard.type(":tada: ");
    await button(page, "Insert emoji").focus();
    await typeAfter("Enter", "heart green\n done");
    await expectBox("#general", "🎉 💚 done");
    await composer(page).fill("");
    await expect(message(page, "mine")).toBeVisible();
    await typeAfter("ArrowUp", " and edited\n");
    await expect(message(page, "mine and edited").locator(".markdown")).toBeVisible();
    await message(page, "mine").getByText("1 reply").click();
    await expect(page.getByPlaceholder("Reply")).toBeFocused();
    await typeAfter("Escape", "back in the channel");
    await expectBox("#general", "back in the channel");
  });

  await test.step("dialogs", async () => {
    await button(page, "New direct message").focus();
    await typeAfter("Enter", "ortiz b");
    await expect(field(page, "People")).toHaveValue("ortiz b");
    await expect(options(page)).toHaveText(["Ben Ortiz"]);
    await abandonDialog(page);
    await page.getByTitle("Account").click();
    await page.getByRole("menuitem", { name: "Set a status" }).focus();
    await typeAfter("Enter", "At lunch");
    await expect(field(page, "Status")).toHaveValue("At lunch");
    await expectBox("#general", "back in the channel");
  });
});

test("pickers match word by word, and search suggests values", async ({ owner, newPage }) => {
  const ben = await owner.addMember("Ben Ortiz");
  const namesake = await owner.addMember("Ben");
  await owner.publish(Kind.CreateChannel, { h: "notes", name: "platform-release-notes" });
  await ben.publish(Kind.Chat, { h: "notes" }, "shipped it");
  await namesake.publish(Kind.Chat, { h: "notes" }, "shipped that");
  const page = await openAs(await newPage(), owner);
  const { keyboard } = page;

  await composer(page).pressSequentially("#notes rel");
  await expect(options(page)).toHaveText(["platform-release-notes"]);
  await keyboard.type("\n@ortiz b");
  await expect(options(page)).toHaveText([/Ben Ortiz/]);
  await keyboard.type("\n:heart_green");
  await expect(options(page).first()).toContainText("💚");
  await keyboard.press("Tab");
  await expect(composer(page)).toHaveValue("#platform-release-notes @Ben Ortiz 💚 ");
  await button(page, "Insert emoji").click();
  await keyboard.type("face smil");
  await expect(page.getByRole("gridcell", { selected: true })).toBeVisible();
  await keyboard.press("Escape");

  await keyboard.press("Control+k");
  await keyboard.type("notes release");
  await expect(options(page)).toHaveText(["platform-release-notes"]);
  await check(page, "switcher-words", "Jump to");

  const search = page.getByRole("searchbox");
  await keyboard.press("Control+Shift+F");
  await keyboard.type("shipped from:be");
  await expect(options(page)).toHaveText([/Ben/, /Ben Ortiz/]);
  await check(page, "search-values", "Ben Ortiz");
  await expect(page.getByText("No current member is named")).toBeHidden();
  await keyboard.press("ArrowDown");
  await keyboard.type("\nin:notes plat");
  await expect(options(page)).toHaveText(["platform-release-notes"]);
  await keyboard.press("Tab");
  await expect(search).toHaveValue('shipped from:"Ben Ortiz" in:#platform-release-notes ');
  await expect(page.locator("a.card")).toHaveText([/shipped it/]);
  await keyboard.type("has:im\nafter:yest\n");
  await expect(search).toHaveValue(/ has:image after:\d{4}-\d\d-\d\d $/);

  // The relay would also take "Ben" for Ben Ortiz.
  await search.fill("shipped from:ben");
  await options(page).first().click();
  await expect(search).toHaveValue(`shipped from:${npubEncode(namesake.pubkey)} `);
  await expect(page.locator("a.card")).toHaveText([/shipped that/]);
  await keyboard.type("has:");
  await keyboard.press("Escape");
  await expect(options(page)).toHaveCount(0);
  await expect(search).toHaveValue(/has:$/);
});

async function storedProfile(user: Client) {
  const [event] = await user.post<Event[]>("/query", [{ kinds: [Kind.Metadata], authors: [user.pubkey] }]);
  return { ...JSON.parse(event?.content ?? ""), tags: event?.tags.filter(([name]) => name !== "nonce") };
}

test("a profile shows the local time only while it is shared", async ({ owner, newPage }) => {
  const ben = await owner.addMember("Ben Ortiz");
  const fields = { name: "ben", display_name: "Ben Ortiz", about: "Payments", lud16: "ben@example.com" };
  await ben.publish(Kind.Metadata, { i: ["github:ben", "proof"] }, JSON.stringify(fields), now() + 1);
  const before = await storedProfile(ben);
  await ben.publish(Kind.Chat, general, "hello");
  const reader = await openAs(await newPage({ timezoneId: "America/Lima" }), owner);
  await button(message(reader, "hello"), "Ben Ortiz").first().click();
  const card = reader.getByRole("dialog");
  await expect(card).toContainText("Payments");
  await expect(card).not.toContainText(/Local time|Public key/);

  const page = await openAs(await newPage({ timezoneId: "Asia/Tokyo" }), ben);
  const share = page.getByLabel("Show my local time");
  const edit = () => chooseFromMenu(page.getByTitle("Account"), "Edit profile");
  await expect(page.getByTitle("Account")).toContainText("Ben Ortiz");
  await edit();
  await expect(share).not.toBeChecked();
  await share.check();
  await expect(field(page, "Time zone")).toHaveValue("Asia/Tokyo");
  await field(page, "Time zone").fill("york new");
  await options(page).click();
  await check(page, "share-time", "the guests in your channels will see");
  await submitDialog(page, "Save");
  expect(await storedProfile(ben)).toEqual({ ...before, timezone: "America/New_York" });
  await check(reader, "profile", "Local time");
  await chooseFromMenu(button(card, "Profile menu"), "Show public key");
  await expect(field(card, "Public key")).toHaveValue(npubEncode(ben.pubkey));

  await edit();
  await expect(page.getByText("This device uses Asia/Tokyo")).toBeVisible();
  await share.uncheck();
  await submitDialog(page, "Save");
  expect(await storedProfile(ben)).toEqual(before);
  await expect(card).not.toContainText("Local time");
});
