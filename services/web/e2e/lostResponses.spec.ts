// Agents, workflows, webhooks and merges on a network that delivers a request, and loses its response.

import { randomUUID } from "node:crypto";
import { expect, type Page } from "@playwright/test";
import type { Client } from "../demo/client";
import { checkout, push } from "../demo/repository";
import { type Event, Kind, now } from "../src/relay/events";
import type { RunList } from "../src/relay/schema";
import { check } from "./check";
import { abandonDialog, button, chooseFromMenu, field, openAs, submitDialog, test } from "./fixtures";

const h = "ops";
const definition = (on: string) =>
  `name: Deploy\ntrigger: {on: ${on}}\nsteps:\n  - id: a\n    action: send_message\n    text: Deploy`;

/** Playwright cannot route a worker's requests. */
const routable = { serviceWorkers: "block" } as const;

test.beforeEach(({ owner }) => owner.publish(Kind.CreateChannel, { h, name: h }));

async function save(user: Client, source: string) {
  const d = randomUUID();
  await user.publish(Kind.Workflow, { d, h }, source, now() - 5);
  return d;
}

/** Drops the connection in place of the relay's answer to the first event of a kind. */
async function loseAnswer(page: Page, kind: number) {
  let lost: Event | undefined;
  let isCut = false;
  await page.routeWebSocket(/./, (client) => {
    const server = client.connectToServer();
    client.onMessage((frame) => {
      const [label, event] = JSON.parse(String(frame));
      if (label === "EVENT" && event.kind === kind) lost ??= event;
      server.send(frame);
    });
    server.onMessage((frame) => {
      const [label, id] = JSON.parse(String(frame));
      if (isCut || label !== "OK" || id !== lost?.id) return client.send(frame);
      isCut = true;
      void client.close();
    });
  });
}

/** Sends the page's next request with this method and path as user, and fails it in the page. */
async function loseResponse(page: Page, user: Client, method: "post" | "delete", path: string) {
  let isLost = false;
  await page.route(path, async (route, request) => {
    if (isLost || request.method() !== method.toUpperCase()) return route.fallback();
    isLost = true;
    await user[method](new URL(request.url()).pathname, request.postDataJSON() ?? undefined);
    await route.abort();
  });
}

/** Repeats an action that fails until the app has reconnected. */
const retry = (page: Page, name: string, isDone: () => Promise<void>) =>
  expect(async () => {
    const again = button(page, name).last();
    if (await page.locator("form [role=alert]").isVisible()) await again.click({ timeout: 2000 });
    await isDone();
  }).toPass({ timeout: 30_000 });

async function expectWorkingSecret(page: Page, name: string) {
  const dialog = page.getByRole("dialog");
  await retry(page, name, () => expect(field(dialog, "Webhook secret")).toBeVisible({ timeout: 2000 }));
  const url = await field(dialog, "Webhook URL").inputValue();
  const headers = { "X-Webhook-Secret": await field(dialog, "Webhook secret").inputValue() };
  const status = await page.evaluate(
    async ({ url, headers }) => (await fetch(url, { method: "POST", headers, body: "{}" })).status,
    { url, headers },
  );
  expect(status).toBe(202);
}

test("starting a run again starts no second one", async ({ owner, newPage }) => {
  const d = await save(owner, definition("manual"));
  const page = await newPage();
  await loseAnswer(page, Kind.TriggerWorkflow);
  await openAs(page, owner, `/workflows/${d}/runs`);
  const dialog = page.getByRole("dialog");
  const runs = async () => (await owner.get<RunList>(`/workflows/${d}/runs`)).runs;
  await button(page, "Run").click();
  await button(dialog, "Start run").click();
  await expect(dialog.getByRole("alert")).toBeVisible();
  await retry(page, "Start run", () => expect(dialog).toBeHidden({ timeout: 2000 }));
  expect(await runs()).toHaveLength(1);

  await button(page, "Run").click();
  await submitDialog(page, "Start run");
  expect(await runs()).toHaveLength(2);
});

test("saving a new workflow again shows a secret that works", async ({ owner, newPage }) => {
  const page = await newPage();
  await loseAnswer(page, Kind.Workflow);
  await openAs(page, owner, "/workflows/new");
  await page.getByLabel("Template").selectOption({ label: "Announce from a webhook" });
  await button(page, "Save workflow").click();
  await expect(page.locator("form [role=alert]")).toBeVisible();
  await expectWorkingSecret(page, "Save workflow");
});

test("replacing a workflow's secrets can be repeated", async ({ owner, newPage }) => {
  const d = await save(owner, definition("webhook"));
  const page = await newPage();
  await loseAnswer(page, Kind.Workflow);
  await openAs(page, owner, `/workflows/${d}/runs`);
  const dialog = page.getByRole("dialog");
  await button(page, "Replace secrets").click();
  await button(dialog, "Replace secrets").click();
  await expect.soft(dialog.getByRole("alert")).toContainText("may have stopped working");
  await expectWorkingSecret(page, "Replace secrets");
});

test("incoming webhooks show what may have happened", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(routable), owner);
  await loseResponse(page, owner, "post", "**/api/webhooks");
  await loseResponse(page, owner, "post", "**/api/webhooks/*/secret");
  await loseResponse(page, owner, "delete", "**/api/webhooks/*");
  await chooseFromMenu(button(page, "Channel menu"), "Incoming webhooks");
  const dialog = page.getByRole("dialog");
  const row = dialog.getByRole("group", { name: "Alerts" });
  await field(dialog, "Name").fill("Alerts");
  await button(dialog, "Create webhook").click();
  await expect(row).toBeVisible();
  await check(page, "webhook-unconfirmed", "may have worked");

  await button(row, "New secret").click();
  await button(dialog, "Replace the secret").click();
  await check(page, "webhook-secret-unconfirmed", "may have stopped working");
  await button(dialog, "Replace the secret").click();
  await owner.callWebhook(await field(dialog, "Webhook URL").inputValue(), { text: "Hello" });
  await button(dialog, "Done").click();

  await button(row, "Revoke").click();
  await button(row, "Revoke for good").click();
  await expect(row).toBeHidden();
});

test("the agents' page shows what may have happened", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(routable), owner, "/agents");
  await loseResponse(page, owner, "post", "**/api/agents");
  await loseResponse(page, owner, "post", "**/api/agents/*/token");
  const dialog = page.getByRole("dialog");
  await button(page, "Add an agent").click();
  await field(dialog, "Name").fill("Scout");
  await button(dialog, "Add agent").click();
  await expect.soft(dialog.getByRole("alert")).toContainText("may have worked");
  await abandonDialog(page);

  await chooseFromMenu(button(page, "Manage Scout"), "New token");
  await button(dialog, "Replace token").click();
  await expect.soft(dialog.getByRole("alert")).toContainText("may have stopped working");
  await submitDialog(page, "Replace token");
  await page.route("**/api/agents", (route) => route.fulfill({ status: 503 }));
  await check(page, "agents-stale", "may be out of date");
});

test("a merge is not offered again while its outcome is unknown", async ({ owner, newPage }) => {
  await owner.publish(Kind.GitRepository, { d: "checkout", "buzz-channel": h });
  push(owner, `/git/${owner.pubkey}/checkout`, checkout, ["main", "fix/jitter"]);
  const address = `/repositories/${owner.pubkey}/checkout/compare/fix%2Fjitter`;
  const page = await openAs(await newPage(routable), owner, address);
  await loseResponse(page, owner, "post", "**/merge");
  await button(page, "Merge").click();
  await page.route("**/diff?*", (route) => route.fulfill({ status: 503 }), { times: 1 });
  await button(page, "Reload changes").click();
  await check(page, "merge-unknown", "This could not be loaded");
  await button(page, "Try again").click();
  await expect(page.getByText("Merged.")).toBeVisible();
});

test("the editor takes no text that a slow save would drop", async ({ owner, newPage }) => {
  const d = await save(owner, definition("manual"));
  const page = await openAs(await newPage(routable), owner, `/workflows/${d}/edit`);
  const input = page.locator(".cm-content");
  await expect(input).toBeVisible();
  let fail = () => {};
  const failed = new Promise<void>((resolve) => {
    fail = resolve;
  });
  await page.route("**/query", (route) => failed.then(() => route.abort()));
  const type = async (text: string) => {
    await input.focus();
    await page.keyboard.insertText(text);
  };
  await button(page, "Save workflow").click();
  await type("# during\n");
  fail();
  await expect(page.locator("form [role=alert]")).toBeVisible();
  await type("# after\n");
  await expect(input).toContainText("# after");
  await expect(input).not.toContainText("# during");
});
