import { createPublicKey, verify } from "node:crypto";
import { expect, type Page } from "@playwright/test";
import type { Client } from "../demo/client";
import { Kind } from "../src/relay/events";
import type { Account } from "../src/state/notifications";
import { button, chooseFromMenu, field, link, openAs, submitDialog, test } from "./fixtures";
import { startPushService } from "./pushService";

/** Verifies an Authorization header (RFC 8292), and returns its key and claims. */
function verifyVapid(header = "") {
  const [, signed = "", claims = "", signature = "", key = ""] =
    header.match(/^vapid t=([\w-]+\.([\w-]+))\.([\w-]+), k=([\w-]+)$/) ?? [];
  const point = Buffer.from(key, "base64url");
  const [x, y] = [point.subarray(1, 33), point.subarray(33)].map((part) => part.toString("base64url"));
  const publicKey = createPublicKey({ format: "jwk", key: { kty: "EC", crv: "P-256", x, y } });
  const verifier = { key: publicKey, dsaEncoding: "ieee-p1363" } as const;
  expect(verify("sha256", Buffer.from(signed), verifier, Buffer.from(signature, "base64url"))).toBe(true);
  return { key, ...JSON.parse(Buffer.from(claims, "base64url").toString()) };
}

async function setUp(owner: Client) {
  await owner.publish(Kind.Metadata, {}, JSON.stringify({ name: "Alice" }));
  const sam = await owner.addMember("Sam");
  for (const h of ["general", "sales"]) {
    await owner.publish(Kind.CreateChannel, { h, name: h });
    await owner.publish(Kind.PutUser, { h, p: sam.pubkey });
  }
  return sam;
}

const account = (user: Client) => user.get<Account>("/api/notifications");
const openPreferences = (page: Page) => chooseFromMenu(page.getByTitle("Account"), /^Notifications/);

test("a push message is shown once, and its click opens the message", async ({ owner, newPage }) => {
  const sam = await setUp(owner);
  const service = await startPushService();
  const page = await newPage();
  await page.context().grantPermissions(["notifications"]);
  await page.addInitScript(service.script);
  const devTools = await page.context().newCDPSession(page);
  const registered = new Promise<string>((resolve) =>
    devTools.on("ServiceWorker.workerRegistrationUpdated", ({ registrations: [first] }) => {
      if (first) resolve(first.registrationId);
    }),
  );
  await openAs(page, sam);
  await devTools.send("ServiceWorker.enable");
  await link(page, "general").click();
  await openPreferences(page);
  await page.getByRole("switch", { name: "Push notifications" }).click();
  await expect(page.getByText("(this device)")).toBeVisible();

  // The user leaves. Headless pages are always visible.
  const report = (active: boolean) =>
    page.waitForResponse((response) => response.request().postData() === JSON.stringify({ active }));
  await Promise.all([report(true), page.reload().then(() => button(page, "Channel menu").hover())]);
  await Promise.all([
    report(false),
    page.evaluate(`Object.defineProperty(document, "hidden", { value: true, configurable: true });
      document.dispatchEvent(new Event("visibilitychange"));`),
  ]);
  const id = await owner.publish(Kind.Chat, { h: "sales", p: sam.pubkey }, "Größe <b>matters</b>");
  await expect.poll(() => service.requests.length).toBe(1);

  const { headers, body } = service.requests[0] ?? { headers: {}, body: Buffer.of() };
  const vapid = verifyVapid(headers.authorization);
  expect(vapid).toMatchObject({ aud: service.origin, sub: expect.stringMatching(/^mailto:[^:]+$/) });
  expect(await page.evaluate("document.cookie")).toBe(`key=${vapid.key}`);
  expect(headers).toMatchObject({ "content-encoding": "aes128gcm", ttl: "86400" });
  const data = service.decrypt(body);

  // Chromium forgets a notification if it lists them while that one is being shown.
  const [worker] = page.context().serviceWorkers();
  await worker?.evaluate(`{
    const handle = self.show;
    self.results = [];
    self.show = (message) => handle(message).then(() => results.push("shown"), (error) => results.push(String(error)));
  }`);
  const registrationId = await registered;
  for (const results of [["shown"], ["shown", "shown"]]) {
    await devTools.send("ServiceWorker.deliverPushMessage", { origin: sam.origin, registrationId, data });
    await expect.poll(() => worker?.evaluate("results")).toEqual(results);
  }
  const shown = await page.evaluate(async () => {
    const all = await (await navigator.serviceWorker.ready).getNotifications();
    return all.map(({ title, body, data }) => [title, body, data.ids]);
  });
  expect(shown).toEqual([["Alice in #sales", "Größe <b>matters</b>", [id]]]);

  // An earlier message of the channel arrives late, and joins the notification.
  const push = JSON.parse(data);
  const late = JSON.stringify({
    ...push,
    tag: "0".repeat(64),
    body: "earlier",
    timestamp: push.timestamp - 1,
  });
  await devTools.send("ServiceWorker.deliverPushMessage", { origin: sam.origin, registrationId, data: late });
  await expect.poll(() => worker?.evaluate("results.length")).toBe(3);
  expect(
    await worker?.evaluate(
      "registration.getNotifications().then((all) => all.map((n) => [n.title, n.body]))",
    ),
  ).toEqual([["Alice in #sales (2 new)", "Größe <b>matters</b>"]]);

  // Only a real click may extend the event, or focus a window.
  await worker?.evaluate(`registration.getNotifications().then(([notification]) => {
    const click = new NotificationEvent("notificationclick", { notification });
    dispatchEvent(Object.assign(click, { waitUntil: (promise) => promise.catch(() => {}) }));
  })`);
  await expect(page.getByRole("log").locator("[aria-current]")).toContainText("Größe");

  await chooseFromMenu(page.getByTitle("Account"), "Sign out");
  await Promise.all([page.waitForEvent("load"), button(page.getByRole("dialog"), "Sign out").click()]);
  expect((await account(sam)).devices).toEqual([]);
  expect(await page.evaluate("document.cookie")).toBe("key=");
});

test("a browser's next user gets no push for the previous one", async ({ owner, newPage }) => {
  const page = await newPage();
  await page.addInitScript((await startPushService()).script);
  await openAs(page, await setUp(owner));
  await expect.poll(() => page.evaluate("navigator.serviceWorker.controller !== null")).toBe(true);
  // Signing in with another company account erases the storage, but not the subscription.
  await page.evaluate(`document.cookie = "key=previous"`);
  await page.reload();
  await expect.poll(() => page.evaluate("document.cookie")).toBe("key=");
});

test("the page and the relay share one set of preferences", async ({ owner, newPage }) => {
  const sam = await setUp(owner);
  const page = await newPage();
  const alerts: string[] = [];
  await page.exposeFunction("record", (text: string) => alerts.push(text));
  await page.addInitScript(`
    window.Notification = class {
      static permission = "granted";
      constructor(title, { body }) { record(body); }
    };
    document.hasFocus = () => false;`);
  await openAs(page, sam);
  await link(page, "sales").click();
  await chooseFromMenu(button(page, "Channel menu"), "Notification level");
  await page.getByRole("radio", { name: "All messages" }).check();
  await submitDialog(page, "Save");
  await openPreferences(page);
  await field(page, "Keywords").fill("Outage, ");
  await button(page, "Save preferences").click();
  await expect(page.getByText("Preferences saved.")).toBeVisible();
  await button(page, "2 hours").click();
  await expect(page.getByRole("dialog").getByText("Paused until")).toBeVisible();
  expect((await account(sam)).preferences).toMatchObject({
    channels: { sales: "all" },
    keywords: ["outage"],
  });

  await owner.publish(Kind.Chat, { h: "general", p: sam.pubkey }, "paused");
  await expect(page).toHaveTitle(/^\(1\)/);
  await button(page, "Resume").click();
  await expect(button(page, "2 hours")).toBeVisible();
  await owner.publish(Kind.Chat, { h: "general" }, "an outage");
  await owner.publish(Kind.Chat, { h: "general" }, "small talk");
  await owner.publish(Kind.Chat, { h: "sales" }, "a deal");
  await expect.poll(() => alerts.toSorted()).toEqual(["a deal", "an outage"]);

  await sam.post("/api/notifications/preferences", { channels: { general: "none" } });
  await page.reload();
  await expect(link(page, "general")).toHaveAttribute("data-quiet", "true");
});

test("the app is installable, opens offline and offers its update", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(), await setUp(owner));
  await expect.poll(() => page.evaluate("navigator.serviceWorker.controller !== null")).toBe(true);
  const devTools = await page.context().newCDPSession(page);
  const { errors, data } = await devTools.send("Page.getAppManifest");
  expect(errors).toEqual([]);
  for (const { src } of JSON.parse(data ?? "").icons)
    await page.evaluate((src) => Object.assign(new Image(), { src }).decode(), src);

  await page.context().setOffline(true);
  await page.reload();
  await expect(page.getByRole("heading", { name: "Apiary cannot be reached" })).toBeVisible();
  await page.context().setOffline(false);
  await link(page, "general").click();
  await expect(page.getByText("No messages yet")).toBeVisible();

  await page.evaluate(`document.querySelector("script[type=module]").setAttribute("src", "./assets/old.js")`);
  await page.context().setOffline(true);
  await expect(page.getByText("Reconnecting")).toBeVisible();
  await page.context().setOffline(false);
  await expect(page.getByText("A new version of Apiary is available.")).toBeVisible();
});
