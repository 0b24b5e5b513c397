import { expect, type Page } from "@playwright/test";
import type { Client } from "../demo/client";
import { Kind } from "../src/relay/events";
import { button, composer, link, message, openAs, openScreen, test } from "./fixtures";

declare global {
  interface Window {
    /** The stand-in for the microphone. */
    microphone?: MediaStreamTrack;
    /** A reload clears it. */
    isFirstLoad?: boolean;
  }
}

const general = { h: "general" };

test.beforeEach(async ({ owner }) => {
  await owner.publish(Kind.CreateChannel, { ...general, name: "general" });
  await owner.publish(Kind.Chat, { ...general, steps: ["done", "4"] }, "hello");
});

const failure = (page: Page) => page.getByText("This could not be loaded");
const heading = (page: Page) => page.getByRole("heading", { level: 1 });
const isFirstLoad = (page: Page) => page.evaluate(() => Boolean(window.isFirstLoad));

/** Opens the app. If scripts names any, the app cannot load them ahead of time. */
async function open(page: Page, user: Client, scripts?: RegExp) {
  if (scripts) await page.route(scripts, (route) => route.fulfill({ status: 404 }));
  await openAs(page, user);
  await expect(message(page, "hello")).toBeVisible();
  await page.evaluate(() => {
    window.isFirstLoad = true;
  });
  return page;
}

/** Makes the page's version differ from the relay's. */
const outdate = (page: Page) =>
  page.evaluate(() => document.querySelector("script[type=module]")?.setAttribute("src", "./assets/old.js"));

async function startHuddle(page: Page) {
  await page.evaluate(() => {
    navigator.mediaDevices.getUserMedia = async () => {
      const { stream } = new AudioContext().createMediaStreamDestination();
      window.microphone = stream.getTracks()[0];
      return stream;
    };
  });
  await button(page, "Start huddle").click();
  await expect(page.getByRole("list", { name: "Participants" })).toBeVisible();
}

test("a screen that fails to load leaves the others working, and recovers", async ({ owner, newPage }) => {
  const page = await open(await newPage(), owner, /Agents-/);
  await page.context().setOffline(true);
  await openScreen(page, "Agents");
  await expect(failure(page)).toBeVisible();
  await link(page, "general").click();
  await expect(message(page, "hello")).toBeVisible();
  await openScreen(page, "Agents");
  await expect(failure(page)).toBeVisible();
  await page.unroute(/Agents-/);
  await page.context().setOffline(false);
  await expect(heading(page)).toHaveText("Agents");
  expect(await isFirstLoad(page)).toBe(true);
});

test("a huddle keeps its controls through an upgrade, and the tab reloads afterward", async ({
  owner,
  newPage,
}) => {
  const removed = /(Record|Agents|Repositories)-/;
  const page = await open(await newPage(), owner, removed);
  await startHuddle(page);
  await outdate(page);
  await button(page, "4 steps").click();
  await expect(message(page, "hello")).toContainText("This part could not be shown");
  await expect(composer(page)).toBeVisible();
  await openScreen(page, "Agents");
  await expect(failure(page)).toBeVisible();
  await button(page, "Mute").click();
  await link(page.getByRole("navigation"), "general").click();
  await button(page, "Leave huddle").click();
  expect(await isFirstLoad(page)).toBe(true);

  const reloaded = page.waitForEvent("load");
  await openScreen(page, "Repositories");
  await reloaded;
  await page.unroute(removed);
  await expect(heading(page)).toHaveText("Repositories");
});

test("a page without the huddle's controls closes the microphone", async ({ owner, newPage }) => {
  const page = await open(await newPage(), owner);
  await startHuddle(page);
  await page.evaluate(() => location.assign("#/device"));
  await expect.poll(() => page.evaluate(() => window.microphone?.readyState)).toBe("ended");
});

test("an idle tab loads its screens ahead, so it no longer needs the relay's scripts", async ({
  owner,
  newPage,
}) => {
  const page = await newPage();
  const preloaded = page.waitForResponse(/Agents-/, { timeout: 120_000 });
  await open(page, owner);
  await (await preloaded).finished();
  await page.route(/Agents-/, (route) => route.fulfill({ status: 404 }));
  await openScreen(page, "Agents");
  await expect(heading(page)).toHaveText("Agents");
});

test("the page starts over if its first script fails to load", async ({ owner, newPage }) => {
  const page = await newPage();
  await page.route(/index-.*\.js/, (route) => route.abort(), { times: 1 });
  await openAs(page, owner);
  await expect(message(page, "hello")).toBeVisible();
});
