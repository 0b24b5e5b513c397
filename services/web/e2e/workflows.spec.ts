import { randomUUID } from "node:crypto";
import { expect, type Page } from "@playwright/test";
import type { Client } from "../demo/client";
import { Kind, now } from "../src/relay/events";
import { check } from "./check";
import {
  abandonDialog,
  button,
  field,
  link,
  message,
  openAs,
  openScreen,
  submitDialog,
  test,
} from "./fixtures";

const h = "ops";
const post = "steps:\n  - id: a\n    action: send_message\n    text: Hello\n";

/** Creates the channel, and a member of it who is no admin. */
async function addColleague(owner: Client) {
  await owner.publish(Kind.CreateChannel, { h, name: h });
  const ben = await owner.addMember("Ben Ortiz");
  await ben.publish(Kind.JoinRequest, { h });
  return ben;
}

async function save(user: Client, source: string, d: string = randomUUID(), createdAt?: number) {
  await user.publish(Kind.Workflow, { d, h }, source, createdAt);
  return d;
}

async function append(page: Page, text: string) {
  await field(page, "Definition").press("ControlOrMeta+End");
  await page.keyboard.insertText(text);
}

const status = (page: Page) => page.getByRole("region", { name: "Status" });

test("a run says how it began and ended, and a deletion withdraws its request @tour", async ({
  owner,
  newPage,
}) => {
  const ben = await addColleague(owner);
  const steps = [
    { id: "a", action: "request_approval", from: "role:admin", message: "Go: {{trigger.text}}?" },
  ];
  const d = await save(owner, JSON.stringify({ name: "Gate", trigger: { on: "message_posted" }, steps }));
  const page = await openAs(await newPage(), owner, `/channels/${h}`);
  const other = await openAs(await newPage(), ben, `/channels/${h}`);

  await ben.publish(Kind.Chat, { h }, "first");
  await expect(message(other, "Go: first?")).toContainText("Any channel admin can decide");
  await expect.soft(button(other, "Approve")).toBeHidden({ timeout: 1 });
  await link(other, "View run").click();
  await expect(other.getByText("Any channel admin can decide")).toBeVisible();
  await expect.soft(button(other, "Cancel")).toBeHidden({ timeout: 1 });
  await button(page, "Deny").click();
  const run = other.getByRole("region", { name: "Run" });
  await expect(run.locator(".status")).toHaveText("Denied");
  await expect(run).not.toContainText(/approver|false/);
  await check(other, "workflow-denied", "Denied by");
  await link(run, "View the message that started it").click();
  await expect(other).toHaveURL(/channels\/ops\/m\//);

  await ben.publish(Kind.Chat, { h }, "second");
  await link(page, "Inbox").click();
  await expect(button(page, "Approve")).toBeVisible();
  await other.goto(`${owner.origin}/#/workflows/${d}/runs`);
  await expect(status(other)).toBeVisible();
  await owner.publish(Kind.Deletion, { a: `${Kind.Workflow}:${owner.pubkey}:${d}` });
  await expect(button(page, "Approve")).toBeHidden();
  await check(other, "workflow-missing", "Workflow not found");
  await other.goto(`${owner.origin}/#/channels/${h}`);
  await expect(message(other, "Go: second?")).toContainText("Canceled");
});

test("the list and the page show what stops a workflow @tour", async ({ owner, newPage }) => {
  const ben = await addColleague(owner);
  const d = await save(
    ben,
    `name: Nag # keep\nenabled: False\ntrigger: {on: schedule, cron: 0 9 1 1 *}\n${post}`,
  );
  const page = await openAs(await newPage({ serviceWorkers: "block" }), ben, "/workflows");
  await expect(link(page, "Nag")).toContainText("Disabled");
  await link(page, "Nag").click();
  await expect(button(page, "Enable")).toBeVisible();
  await expect(button(page, "Disable")).toBeHidden();
  await expect(button(page, "Run")).toBeHidden();
  await button(page, "Enable").click();
  await expect(status(page)).toContainText(String(new Date(Date.now() - 9 * 3600_000).getUTCFullYear() + 1));
  await check(page, "workflow-schedule", "Next run");
  await button(page, "Disable").click();
  await submitDialog(page, "Disable workflow");
  await expect(status(page)).toContainText("Disabled in its definition");
  await button(page, "Enable").click();
  await expect(button(page, "Run")).toBeVisible();

  await owner.post(`/workflows/${d}/disable`, undefined);
  await check(page, "workflow-disabled", "Disabled by an admin");
  await expect(button(page, "Enable")).toBeHidden();
  await openScreen(page, "Workflows");
  await expect(link(page, "Nag")).toContainText("Disabled");

  await owner.post(`/workflows/${d}/enable`, undefined);
  await ben.publish(Kind.LeaveRequest, { h });
  await check(page, "workflows-stopped", "Stopped");
  await page.route("**/api/workflow-statuses*", (route) => route.abort());
  await page.reload();
  await expect(page.getByRole("alert")).toContainText("Could not check");
});

test("a webhook workflow shows its URL, and replaces a lost secret @tour", async ({ owner, newPage }) => {
  await addColleague(owner);
  const page = await openAs(await newPage(), owner, "/workflows/new");
  const dialog = page.getByRole("dialog");
  const takeSecret = async () => {
    const secret = await field(dialog, "Webhook secret").inputValue();
    await check(page, "workflow-secrets", "shown only once");
    await abandonDialog(page);
    await expect(dialog).toBeHidden();
    return secret;
  };
  await page.getByLabel("Template").selectOption({ index: 4 });
  await button(page, "Save workflow").click();
  const lost = await takeSecret();
  const url = await field(status(page), "Webhook URL").inputValue();
  const call = (secret: string) =>
    page.evaluate(
      async ({ url, secret }) =>
        (await fetch(url, { method: "POST", headers: { "X-Webhook-Secret": secret }, body: "{}" })).status,
      { url, secret },
    );
  expect(await call(lost)).toBe(202);
  await check(page, "workflow-webhook", "Completed");

  await button(page, "Replace secrets").click();
  await button(dialog, "Replace secrets").click();
  await expect(button(dialog, "Replace secrets")).toBeHidden();
  const secret = await takeSecret();
  expect([await call(lost), await call(secret)]).toEqual([404, 202]);
});

test("an edit survives a reload, and merges with one from another device", async ({ owner, newPage }) => {
  await addColleague(owner);
  const source = `name: Greet\ntrigger: {on: manual}\n${post}`;
  const d = await save(owner, source);
  const page = await openAs(await newPage(), owner, `/workflows/${d}/edit`);
  page.on("dialog", (dialog) => dialog.accept());
  const input = field(page, "Definition");
  await append(page, "# mine");
  await page.reload();
  await expect(input).toContainText("# mine");

  await save(owner, source.replace("Greet", "Welcome"), d, now() + 1);
  await button(page, "Save workflow").click();
  await expect(input).toContainText(/Welcome.*# mine/);
  await check(page, "workflow-merged", "Check the merged text");
  await button(page, "Save workflow").click();
  await link(page, "Edit").click();
  await expect(input).toContainText(/Welcome.*# mine/);

  await append(page, " too\ndescription: @Sam hi");
  await expect(page.getByRole("main").getByRole("status")).toContainText(/Line 8.*in quotes/);
  await check(page, "workflow-mistake", "in quotes");
  await link(page, "Inbox").click();
  await submitDialog(page, "Discard");
  await page.goto(`${owner.origin}/#/workflows/${d}/edit`);
  await expect(input).toContainText("# mine");
  await expect(input).not.toContainText("@Sam");

  await append(page, " again");
  await save(owner, `${source}# theirs`, d, now() + 5);
  await button(page, "Save workflow").click();
  await check(page, "workflow-conflict", "Their version");
  await submitDialog(page, "Continue editing");
  await expect(input).toContainText(/# theirs.*# mine again/);

  await owner.publish(Kind.Deletion, { a: `${Kind.Workflow}:${owner.pubkey}:${d}` }, "", now() + 6);
  await page.reload();
  await check(page, "workflow-stranded", "# mine again");
});

test("a schedule starts in the user's time zone", async ({ owner, newPage }) => {
  await addColleague(owner);
  const page = await openAs(await newPage({ timezoneId: "Asia/Tokyo" }), owner, "/workflows/new");
  await page.getByLabel("Template").selectOption({ label: "Stand-up reminder" });
  await expect(field(page, "Definition")).toContainText("timezone: Asia/Tokyo");
  await button(page, "Save workflow").click();
  await expect(status(page)).toContainText(/Next run: .*9:30\sAM/);
});

test("Delete removes a workflow that was saved again in the meantime", async ({ owner, newPage }) => {
  await addColleague(owner);
  const source = `name: Greet\ntrigger: {on: manual}\n${post}`;
  const d = await save(owner, source, undefined, now() - 5);
  const page = await openAs(await newPage(), owner, `/workflows/${d}/edit`);
  await button(page, "Delete").click();
  await save(owner, `${source}# newer`, d);
  await submitDialog(page, "Delete workflow");
  await expect(page.getByText("No workflows yet")).toBeVisible();
});

test("an edit of a workflow that an admin has taken over is kept for copying", async ({ owner, newPage }) => {
  const ben = await addColleague(owner);
  const source = `name: Greet\ntrigger: {on: manual}\n${post}`;
  const d = randomUUID();
  const version = await ben.publish(Kind.Workflow, { d, h }, source);
  const page = await openAs(await newPage(), ben, `/workflows/${d}/edit`);
  await append(page, "# mine");
  await owner.publish(Kind.Workflow, { d, h, "expected-revision": version }, source);
  await check(page, "workflow-taken-over", "can no longer be saved here");
  await expect(page.locator("pre")).toContainText("# mine");
});

test("a save warns of the words that YAML drops, also for a bot", async ({ owner, newPage }) => {
  await addColleague(owner);
  const d = await save(owner, `name: Greet\ntrigger: {on: manual}\n${post}`);
  const page = await openAs(await newPage(), owner, `/workflows/${d}/edit`);
  await append(page, "description: Deploy #42");
  await button(page, "Save workflow").click();
  await check(page, "workflow-warning", 'line 7 loses "#42"');

  await owner.post("/api/bots", { name: "Butler" });
  await button(page, "Move to a bot").click();
  await expect(page.getByRole("dialog").getByLabel("Bot")).toContainText("Butler");
  await submitDialog(page, "Move to a bot");
  await expect(page.getByText('line 7 loses "#42"')).toHaveCount(2);
});
