// Accounts and administration, when requests fail or a second admin acts at the same time.

import { expect, type Page, type Route } from "@playwright/test";
import { Client } from "../demo/client";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import { startProvider } from "./company";
import {
  abandonDialog,
  button,
  chooseFromMenu,
  field,
  join,
  link,
  openAdmin,
  openAs,
  submitDialog,
  test,
} from "./fixtures";
import { general, withSam } from "./team";

const unavailable = (route: Route) => route.fulfill({ status: 503 });

/** Lets the next POST to a path reach the relay, and drops its response. */
async function loseResponse(page: Page, path: string) {
  let isLost = false;
  await page.route(`**${path}`, async (route) => {
    if (isLost || route.request().method() !== "POST") return route.fallback();
    isLost = true;
    const { host, port, pathname } = new URL(route.request().url());
    const headers = { ...(await route.request().allHeaders()), host };
    await route.fetch({ url: `http://127.0.0.1:${port}${pathname}`, headers });
    await route.abort();
  });
}

const view = (page: Page, name: string) => page.getByRole("radiogroup").getByText(name).click();

test("a bot and a token whose responses were lost are listed", async ({ owner, newPage }) => {
  const page = await newPage();
  await loseResponse(page, "/api/bots");
  await loseResponse(page, "/api/bots/*/tokens");
  await openAs(page, owner, "/admin/bots");
  await expect(page.getByText("No bots yet")).toBeVisible();
  for (const [opener, submit, name] of [
    ["New bot", "Create bot", "Deploy"],
    ["New token", "Create token", "nightly"],
  ] as const) {
    await button(page, opener).click();
    await field(page, "Name").fill(name);
    await button(page, submit).click();
    await expect(page.getByRole("alert")).toContainText("cannot be reached");
    await abandonDialog(page);
    await expect(page.getByRole("dialog")).toBeHidden();
    await expect(page.getByRole("group", { name: "Deploy" })).toContainText(name);
  }
});

test("a form's error ends with a change, and outlives its dialog", async ({ owner, newPage }) => {
  await owner.post("/api/groups", { handle: "design" });
  const page = await openAs(await newPage(), owner, "/admin/groups");
  await button(page, "New group").click();
  await field(page, "Handle").fill("design");
  await button(page, "Create group").click();
  await expect(page.getByRole("alert")).toContainText("already exists");
  await field(page, "Handle").fill("sales");
  await expect.soft(page.getByRole("alert")).toBeHidden();

  const held: Route[] = [];
  await page.route("**/api/groups", (route) => void held.push(route), { times: 1 });
  await button(page, "Create group").click();
  await expect.poll(() => held.length).toBe(1);
  await abandonDialog(page);
  await expect(page.getByRole("dialog")).toBeHidden();
  await held[0]?.abort();
  await expect(page.getByRole("alert")).toContainText("cannot be reached");
});

test("a list says that it could not be loaded, or loaded again", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(), owner, "/admin/moderation");
  await expect(page.getByText("All clear")).toBeVisible();
  await openAdmin(page, "Groups");
  await page.route(/api\/tokens|moderation\/reports/, unavailable);
  await button(page, "SCIM").click();
  await expect.soft(page.getByRole("dialog")).toContainText("This could not be loaded");
  await page.keyboard.press("Escape");
  await openAdmin(page, "Moderation");
  await check(page, "outdated-list", "This may be out of date.");
});

test("a group's picker offers members, and keeps its picks while others change the group", async ({
  owner,
  newPage,
}) => {
  const [, ben, cy] = [
    await owner.addMember("Ada"),
    await owner.addMember("Ben"),
    await owner.addMember("Cy"),
  ];
  await owner.post("/api/bots", { name: "Adabot" });
  await owner.post("/api/groups", { handle: "design" });
  await owner.post("/api/groups/design", { add: [ben.pubkey] });
  const page = await openAs(await newPage(), owner, "/admin/groups");
  await chooseFromMenu(button(page, "Manage @design"), "Members");
  await page.getByPlaceholder("Search by name").fill("Ada");
  await expect.soft(page.getByRole("option")).toHaveText(["Ada"]);
  await page.getByRole("option", { name: "Ada", exact: true }).click();
  await owner.post("/api/groups/design", { remove: [ben.pubkey] });
  await owner.post("/api/groups/design", { add: [cy.pubkey, owner.pubkey] });
  await button(page, "Remove Ben").click(); // loads the group again
  await expect(button(page, "Remove Cy")).toBeVisible();
  await button(page, "Add to group").click();
  await expect(button(page, "Remove Ada")).toBeVisible();
});

test("a reactivation that stops halfway says so, and can be finished", async ({ owner, newPage }) => {
  const cy = await owner.addMember("Cy");
  await owner.publish(Kind.Ban, { p: cy.pubkey });
  await owner.publish(Kind.RelayRemoveMember, { p: cy.pubkey });
  const page = await newPage();
  let hasRefused = false;
  await page.routeWebSocket(/./, (socket) => {
    const relay = socket.connectToServer();
    socket.onMessage((frame) => {
      const [label, event] = JSON.parse(String(frame));
      if (hasRefused || label !== "EVENT" || event.kind !== Kind.RelayAddMember) return relay.send(frame);
      hasRefused = true;
      socket.send(JSON.stringify(["OK", event.id, false, "error: try again later"]));
    });
  });
  await openAs(page, owner, "/admin/members");
  await view(page, "Deactivated");
  await button(page, "Reactivate Cy").click();
  await button(page, "Reactivate").click();
  await check(page, "half-reactivated", "They are no longer deactivated, but may have no role yet.");
  await submitDialog(page, "Reactivate");
  await view(page, "People");
  await expect(page.getByRole("row", { name: "Cy" })).toContainText("Member");
});

test("a sanction names its person, and is refused if only the reporter has named them", async ({
  owner,
  newPage,
}) => {
  const sam = await withSam(owner);
  const [ada, ben] = [await owner.addMember("Ada"), await owner.addMember("Ben")];
  const spam = await sam.publish(Kind.Chat, general, "Buy my coins");
  await ada.publish(Kind.Report, { e: [spam, "spam"], p: ben.pubkey });
  const page = await openAs(await newPage(), owner, "/admin/moderation");
  await button(page, "Ban author").click();
  await expect.soft(page.getByRole("dialog")).toContainText("Sam");
  await page.keyboard.press("Escape");
  await sam.publish(Kind.Deletion, { ...general, e: spam });
  await page.reload();
  await button(page, "Ban author").click();
  await expect.soft(page.getByRole("dialog")).not.toContainText("Ben");
  await button(page, "Confirm").click();
  await check(page, "unknown-author", "its author is unknown");
});

test("dismissing a report does not replace another moderator's decision", async ({ owner, newPage }) => {
  const sam = await withSam(owner);
  const ada = await owner.addMember("Ada", "", "admin");
  const report = await owner.publish(Kind.Report, { p: [sam.pubkey, "spam"] });
  const page = await openAs(await newPage(), owner, "/admin/moderation");
  await button(page, "Dismiss").click({ trial: true });
  await ada.publish(Kind.ResolveReport, { report, status: "resolved", action: "timeout" });
  await button(page, "Dismiss").click();
  await expect(page.getByText("All clear")).toBeVisible();
  expect(await owner.get("/moderation/reports")).toMatchObject([{ action: "timeout" }]);

  await owner.publish(Kind.Report, { p: [ada.pubkey, "spam"] });
  await page.reload();
  await button(page, "Dismiss").click();
  await expect(page.getByText("All clear")).toBeVisible();
});

test("the list of members offers a bot no role and no new key", async ({ owner, newPage }) => {
  await owner.post("/api/bots", { name: "Deploy" });
  await expect.poll(async () => JSON.stringify(await owner.get("/api/users"))).toContain("Deploy");
  const page = await openAs(await newPage(), owner, "/admin/members");
  await button(page, "Manage Deploy").click();
  await expect(page.getByRole("menuitem")).toHaveText(["Time out", "Ban for a week", "Offboard"]);
});

test("the provider's form shows what is stored, and guards its edits", async ({ owner, newPage }) => {
  const provider = await startProvider(owner.origin);
  const settings = { issuer: provider.issuer, client_id: "apiary", client_secret: "secret", admit_all: true };
  await owner.put("/api/sign-in/provider", settings);
  const page = await openAs(await newPage(), owner, "/admin/sign-in");
  await field(page, "Groups claim").fill("teams");
  await owner.put("/api/sign-in/provider", { ...settings, required: true });
  await button(page, "Save").click();
  await expect(page.getByText("Settings saved.")).toBeVisible();
  await expect.soft(page.getByLabel("Require company sign-in")).toBeChecked();
  expect(await owner.get("/api/sign-in/provider")).toMatchObject({ groups_claim: "teams", required: true });

  await openAdmin(page, "Storage");
  await owner.put("/api/sign-in/provider", { ...settings, groups_claim: "units" });
  await expect(page.getByText("No files yet")).toBeVisible();
  await openAdmin(page, "Company sign-in");
  await expect.soft(field(page, "Groups claim")).toHaveValue("units");

  await field(page, "Groups claim").fill("squads");
  await openAdmin(page, "Storage");
  await expect(page.getByRole("dialog")).toContainText("Discard your changes?");
  provider.stop();
});

test("the sign-in screen offers no new key while it cannot tell how people sign in", async ({
  owner,
  newPage,
}) => {
  const page = await newPage();
  await page.route("**/api/sign-in", unavailable);
  await page.goto(owner.origin);
  await check(page, "sign-in-unavailable", "This could not be loaded");
  await expect(button(page, "Create account")).toBeHidden();
  await expect(button(page, "Use your saved key")).toBeVisible();
  await page.unrouteAll();
  await expect(button(page, "Create account")).toBeVisible();
});

test("a guest whose claim lost its response joins with the second attempt", async ({ owner, newPage }) => {
  await owner.publish(Kind.CreateChannel, { h: "acme", name: "acme", visibility: "private" });
  const invite = { role: "guest", channels: ["acme"], max_uses: 1 };
  const { url } = await owner.post<{ url: string }>("/api/invites", invite);
  const page = await newPage();
  await loseResponse(page, "/api/invites/claim");
  await Promise.all([join(page, url, "Gina"), button(page, "Try again").click()]);
  await expect(link(page, "acme").first()).toBeVisible();
  expect(await page.getByText("the invite changed nothing").count()).toBe(0);
});

test("the operator view refuses its own host in any spelling", async ({ operator, newPage }) => {
  const page = await openAs(await newPage(), operator, "/communities");
  await button(page, "New community").click();
  await field(page, "Name").fill("Unreachable");
  await field(page, "Host").fill("operator.localhost:443");
  await field(page, "Owner's public key").fill(new Client(operator.origin).pubkey);
  await button(page, "Create community").click();
  await expect(page.getByRole("alert")).toContainText("This host is the operator view's.");
});

test("the audit log's channel filter finds a moderator's removal", async ({ owner, newPage }) => {
  const sam = await withSam(owner);
  const spam = await sam.publish(Kind.Chat, general, "Buy my coins");
  const report = await owner.publish(Kind.Report, { e: [spam, "spam"], p: sam.pubkey });
  await owner.publish(Kind.ResolveReport, { report, status: "resolved", action: "delete" });
  const page = await openAs(await newPage(), owner, "/admin/audit");
  await Promise.all([
    page.waitForResponse(/channel=general/),
    page.getByRole("combobox", { name: "Channel" }).selectOption("general"),
  ]);
  await check(page, "audit-channel", "Verified");
  await expect(page.getByRole("row", { name: "Content removed" })).toContainText("general");
});
