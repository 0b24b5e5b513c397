import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import {
  type BrowserContext,
  type BrowserContextOptions,
  test as base,
  expect,
  type Locator,
  type Page,
} from "@playwright/test";
import { bytesToHex } from "nostr-tools/utils";
import { runAgent } from "../demo/agents";
import { Client } from "../demo/client";
import type { Agent } from "../src/relay/schema";
import { cluster, operatorSecret, startCluster } from "./cluster";
import { startMailServer } from "./mailServer";
import { expectUnclipped, expectUnclippedOnPhone, inPseudoLocale, usePseudoLocale } from "./pseudoLocale";

interface Fixtures {
  operator: Client;
  /** The owner of a new, closed community. */
  owner: Client;
  /** Opens a blank page in a new browser profile. Uncaught errors and CSP violations fail the test. */
  newPage(options?: BrowserContextOptions): Promise<Page>;
  /** Runs one of the demo's agents until the test ends, or until the returned function is called. */
  startAgent(agent: Agent): () => Promise<void>;
}

interface WorkerFixtures {
  /** Gives the tests of a file a cluster that sends email to mailServer. Set it with test.use. */
  sendsEmail: boolean;
  mailServer: Awaited<ReturnType<typeof startMailServer>>;
  runningCluster: undefined;
}

export const originOf = (subdomain: string) => cluster().url.replace("ws://", `http://${subdomain}.`);

export const test = base.extend<Fixtures, WorkerFixtures>({
  sendsEmail: [false, { scope: "worker", option: true }],

  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from the pattern
  mailServer: [async ({}, use) => use(await startMailServer()), { scope: "worker" }],

  runningCluster: [
    async ({ sendsEmail, mailServer }, use) => {
      const stop = await startCluster(sendsEmail ? mailServer.url : undefined);
      await use(undefined);
      await stop();
    },
    { scope: "worker", auto: true },
  ],

  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from the pattern
  operator: ({}, use) => use(new Client(originOf("operator"), operatorSecret)),

  owner: async ({ operator }, use) => {
    const owner = new Client(originOf(randomUUID().slice(0, 8)));
    const host = new URL(owner.origin).hostname;
    await operator.post("/operator/communities", {
      host,
      name: "Test team",
      initial_owner_pubkey: owner.pubkey,
    });
    await use(owner);
  },

  startAgent: async ({ owner }, use) => {
    const data = mkdtempSync(`${tmpdir()}/apiary-agents-`);
    const stops: (() => Promise<void>)[] = [];
    await use((agent) => {
      const stop = runAgent(agent, owner.origin, data);
      stops.push(stop);
      return stop;
    });
    await Promise.all(stops.map((stop) => stop()));
    rmSync(data, { recursive: true, force: true });
  },

  newPage: async ({ browser }, use) => {
    const contexts: BrowserContext[] = [];
    const problems: string[] = [];
    const untranslated: (() => string[])[] = [];
    await use(async (options) => {
      const context = await browser.newContext(options);
      contexts.push(context);
      context.on("weberror", (event) => problems.push(String(event.error().stack)));
      context.on(
        "console",
        (line) => /Content.Security.Policy/.test(line.text()) && problems.push(line.text()),
      );
      if (inPseudoLocale()) untranslated.push(await usePseudoLocale(context));
      return context.newPage();
    });
    await Promise.all(contexts.map((context) => context.close()));
    expect(problems).toEqual([]);
    expect(
      untranslated.flatMap((list) => list()),
      "untranslated text",
    ).toEqual([]);
  },
});

type Scope = Page | Locator;

export const button = (scope: Scope, name: string) => scope.getByRole("button", { name, exact: true });
/** A field that takes text, with or without a list of options. */
export const field = (scope: Scope, name: string) =>
  scope
    .getByRole("textbox", { name, exact: true })
    .or(scope.getByRole("combobox", { name, exact: true }).and(scope.locator("input")));
export const link = (scope: Scope, name: string) => scope.getByRole("link", { name });
export const message = (scope: Scope, text: string) => scope.getByRole("article").filter({ hasText: text });
export const composer = (scope: Scope) => scope.getByPlaceholder(/^(Message |Reply)/).last();

/** Opens the app with a saved session, at the path of a screen if there is one. */
export async function openAs(page: Page, { pubkey, secret, origin }: Client, path?: string): Promise<Page> {
  const session = {
    version: 0,
    state: { pubkey, credentials: { type: "key", secret: bytesToHex(secret) }, backedUp: true },
  };
  await page.addInitScript(
    ({ key, json }) =>
      location.host &&
      !localStorage.getItem("session")?.includes(key) &&
      localStorage.setItem("session", json),
    { key: pubkey, json: JSON.stringify(session) },
  );
  await page.goto(path ? `${origin}/#${path}` : origin);
  return page;
}

export async function say(scope: Scope, text: string) {
  await composer(scope).fill(text);
  await composer(scope).press("Enter");
}

const inMenu = [
  "Quote",
  "Forward",
  "Save for later",
  "Remind me",
  "Copy link",
  "Mark unread",
  "Pin",
  "Unpin",
  "Report",
  "Delete",
];

/** Chooses an action from a message's toolbar or from its menu. */
export async function act(target: Locator, name: string) {
  const isInMenu = inMenu.includes(name);
  const trigger = button(target, isInMenu ? "More actions" : name);
  // A row that moves loses the hover, and its toolbar with it. Playwright itself scrolls when it retries a
  // click, so the click that opens the menu is repeated too.
  await expect(async () => {
    if (isInMenu && (await trigger.and(target.locator("[aria-expanded=true]")).count()) > 0) return;
    await target.hover();
    await trigger.click({ trial: !isInMenu, timeout: 2000 });
  }).toPass({ timeout: 30_000 });
  if (isInMenu) await target.page().getByRole("menuitem", { name }).click();
  else await trigger.click();
}

/** Chooses "Show more" until item appears. A worker's earlier tests can fill the first page of communities. */
export async function pageTo(item: Locator) {
  const more = button(item.page(), "Show more");
  await expect(async () => {
    if (await more.isVisible()) await more.click({ timeout: 1000 });
    await expect(item).toBeVisible({ timeout: 1000 });
  }).toPass({ timeout: 30_000 });
}

export async function chooseFromMenu(trigger: Locator, name: string | RegExp) {
  await trigger.click();
  await expectUnclipped(trigger.page(), "menu");
  await trigger.page().getByRole("menuitem", { name }).click();
}

/** Fills the open dialog's fields by label, and submits it. */
export async function submitDialog(page: Page, name: string, values: Record<string, string> = {}) {
  const dialog = page.getByRole("dialog");
  for (const [label, value] of Object.entries(values)) await field(dialog, label).fill(value);
  await expectUnclippedOnPhone(page, name);
  await button(dialog, name).click();
  await expect(button(dialog, name)).toBeHidden();
}

/** Closes the top dialog, and gives up any typed text or uncopied secret in it. */
export async function abandonDialog(page: Page) {
  await button(page.getByRole("dialog"), "Close").click();
  const discard = button(page.getByRole("dialog"), "Discard");
  if (await discard.isVisible()) await discard.press("Enter");
}

/** Opens a screen from the sidebar's More menu. */
export const openScreen = (page: Page, name: string) =>
  chooseFromMenu(button(page.getByRole("navigation"), "More"), name);

/** Opens one of the admin screens. */
export async function openAdmin(page: Page, name: string) {
  const tab = link(page.locator(".page-tabs"), name);
  if (!(await tab.isVisible())) await openScreen(page, "Admin");
  await tab.click();
}

/** Creates an account through an invite link. */
export async function join(page: Page, invite: string, name: string, { backup = true } = {}) {
  await page.goto(invite);
  await field(page, "Your name").fill(name);
  await expect(page.getByText("Be kind")).toBeVisible();
  await page.getByLabel("I accept these terms").check();
  await button(page, "Accept invite").click();
  if (backup) await page.getByLabel("I have saved my key").check();
  await button(page, backup ? "Continue" : "Do this later, from the account menu").click();
  await expect(page).not.toHaveURL(/invite/);
  await expect(page.getByRole("heading", { level: 1 })).toBeVisible();
}

export const phone = { viewport: { width: 390, height: 820 }, hasTouch: true, isMobile: true };

/** Holds a finger on a message until its sheet opens, and returns the sheet. */
export async function longPress(target: Locator) {
  const page = target.page();
  const sheet = page.getByRole("dialog", { name: "Message actions" });
  await expect(page.getByRole("dialog")).toBeHidden();
  await target.tap({ trial: true });
  const { x = 0, y = 0 } = (await target.locator(".markdown").boundingBox()) ?? {};
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("Input.dispatchTouchEvent", {
    type: "touchStart",
    touchPoints: [{ x: x + 9, y: y + 9 }],
  });
  await expect(sheet).toBeVisible();
  await devtools.send("Input.dispatchTouchEvent", { type: "touchEnd", touchPoints: [] });
  return sheet;
}

/** Raises the events of a return to the window from another tab. */
export const returnTo = (page: Page) =>
  page.evaluate(() => {
    document.dispatchEvent(new Event("visibilitychange", { bubbles: true }));
    dispatchEvent(new Event("focus"));
  });
