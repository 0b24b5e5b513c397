import { randomUUID } from "node:crypto";
import { expect, type Page } from "@playwright/test";
import { npubEncode } from "nostr-tools/nip19";
import { Client } from "../demo/client";
import { Kind, now } from "../src/relay/events";
import { button, field, link, message, openAs, openScreen, pageTo, test } from "./fixtures";

const payload = `"'><img src=x onerror=alert(1)><svg onload=alert(1)>`;
const svg = '<svg xmlns="http://www.w3.org/2000/svg" onload="alert(1)"/>';
const html = "<!DOCTYPE html><script>alert(1)</script>";
const markdown = `needle ${payload} @${payload} <script>alert(1)</script> <iframe srcdoc="x"></iframe>
[a](javascript:alert(1)) [b](JaVa&#115;cript:alert(1)) <javascript:alert(1)> [c](data:text/html,x)
![${payload}](http://tracker.localhost/pixel.png) [d](# '" onclick="alert(1)')
[Sign in again](https://relay.example@evil.example/?q=secret)
\`\`\`"onclick="alert(1)
${payload}
\`\`\`
\`\`\`html
${payload}
\`\`\``;

/** Checks that the payload is shown as text and that no markup was injected. */
async function expectInert(page: Page, selector: string) {
  await expect(page.locator(selector).getByText(payload).first()).toBeVisible();
  const injected =
    "[onerror], [onload], [onclick], iframe, body script, [href^='javascript' i], body [href^=data], [src*=tracker]";
  await expect(page.locator(injected)).toHaveCount(0);
}

test("payloads in user-controlled fields are inert even without the CSP", async ({
  owner,
  operator,
  browser,
}) => {
  const h = "general";
  await owner.describeCommunity(payload, payload);
  const mallory = await owner.addMember(payload, payload);
  await owner.publish(
    Kind.Metadata,
    {},
    JSON.stringify({ name: { payload }, about: [1], picture: "http://tracker.localhost/" }),
  );
  await mallory.publish(Kind.CreateChannel, { h, name: payload, about: payload });
  const e = await mallory.publish(
    Kind.Chat,
    { h, p: mallory.pubkey, imeta: await mallory.upload(payload, svg) },
    markdown,
  );
  await mallory.publish(Kind.MessageEdit, { h, e }, markdown);
  await mallory.publish(Kind.Reaction, { h, e }, payload);
  await mallory.publish(Kind.Report, { e: [e, "spam"], p: mallory.pubkey }, payload);
  await mallory.publish(Kind.UpdatePinList, { h, e });
  const mention = await mallory.publish(Kind.Chat, { h, p: owner.pubkey }, payload);
  await mallory.publish(Kind.Chat, { h, e: [mention, "", "reply"] }, payload);
  const d = randomUUID();
  const steps = [{ id: "a", name: payload, action: "request_approval", from: "any", message: payload }];
  await mallory.publish(
    Kind.Workflow,
    { d, h },
    JSON.stringify({ name: payload, description: payload, trigger: { on: "manual" }, steps }),
  );
  await mallory.publish(Kind.TriggerWorkflow, { d }, "{}");
  await owner.publish(Kind.Ban, { p: (await owner.addMember("Eve")).pubkey, reason: payload });

  const page = await browser.newPage({ bypassCSP: true });
  let alerts = 0;
  page.on("dialog", (dialog) => {
    alerts++;
    return dialog.dismiss();
  });
  await openAs(page, owner);
  await expect(button(page, "Approve")).toBeVisible();
  await expect(page.locator(".hljs-tag").first()).toBeVisible();
  await expectInert(page, ".reaction");
  await expect(page.getByRole("link", { name: /Sign in again.*\(evil\.example\)/ }).first()).toBeVisible();

  // Opening an attachment's object URL must download it instead of rendering it.
  const [saved] = await Promise.all([page.waitForEvent("download"), page.locator(".file").click()]);
  await Promise.all([
    page.waitForEvent("download"),
    page.evaluate((url) => location.assign(url), saved.url()),
  ]);

  // The row can move while the images above it load.
  await expect(async () => {
    await message(page, "needle").locator(".author").click({ timeout: 5000 });
    await expect(page.getByRole("dialog")).toBeVisible({ timeout: 5000 });
  }).toPass({ timeout: 30_000 });
  await expectInert(page, "[role=dialog]");
  await page.keyboard.press("Escape");
  for (const name of ["1 member", "1 pinned message", "Jump to…"]) {
    await button(page, name).click();
    await expectInert(page, "[role=dialog]");
    await page.keyboard.press("Escape");
  }
  await link(page, "Search").click();
  await page.getByRole("searchbox").fill("needle");
  await expectInert(page, "a.card");
  for (const [path, selector] of Object.entries({
    inbox: "[aria-label=Threads] .markdown",
    "admin/members": "table",
    browse: ".listing",
    workflows: "a.card",
    people: ".listing",
    "admin/audit": "table",
    [`workflows/${d}/runs`]: ".steps .unformatted",
    "admin/storage": "table",
    "admin/moderation": ".markdown",
  })) {
    await page.goto(`${owner.origin}/#/${path}`);
    await expectInert(page, selector);
  }
  await page.goto(`${owner.origin}/#/admin/members`);
  await page.getByRole("radiogroup").getByText("Deactivated").click();
  await expect(page.getByRole("row", { name: "End on" })).toBeVisible();
  await expectInert(page, "table");
  await openAs(page, operator);
  await link(page, "Communities").click();
  await pageTo(page.locator("table").getByText(payload).first());
  await expectInert(page, "table");
  expect(alerts).toBe(0);
  await page.close();
});

test("payloads in forums, diffs, canvases, repositories and the composer are inert", async ({
  owner,
  browser,
}) => {
  const h = "general";
  const mallory = await owner.addMember(payload);
  const agent = await owner.addMember("Helper");
  await agent.publish(Kind.Metadata, { auth: mallory.attest(agent.pubkey) }, '{"name":"Helper"}', now() + 1);
  await owner.publish(Kind.CreateChannel, { h, name: h, channel_type: "forum" });
  await mallory.publish(Kind.JoinRequest, { h });
  const links = `#${payload} nostr:${npubEncode(mallory.pubkey)}`;
  await agent.publish(Kind.ForumPost, { h, channel: [h, payload] }, `# ${payload}\n${links} ${markdown}`);
  const diff = { h, repo: 'https://example.com/"onclick=alert(1)', commit: "abcdef0", file: payload };
  await mallory.publish(
    Kind.MessageDiff,
    { ...diff, description: payload, branch: [payload, payload] },
    `\`\`\`\n${payload}`,
  );
  await mallory.publish(Kind.Canvas, { h }, `${markdown}\n\n${payload.repeat(400)}`); // long enough for the worker
  await mallory.publish(Kind.GitRepository, { d: "site", "buzz-channel": h, description: payload });

  const page = await browser.newPage({ bypassCSP: true });
  const alerts: string[] = [];
  page.on("dialog", (dialog) => alerts.push(dialog.message()) && dialog.dismiss());
  await openAs(page, owner);
  for (const selector of [".post-title", "a.reference", "button.reference", ".diff pre"]) {
    await expectInert(page, selector);
  }
  await expect(button(page, `Agent of ${payload}`)).toBeVisible();
  await button(page, "Preview").click();
  await field(page, "Start a discussion in #general").fill(`${markdown}\n@`);
  await expectInert(page, "[role=listbox]");
  await expectInert(page, "figure");
  await page.goto(`${owner.origin}/#/canvas/${h}`);
  await expectInert(page, ".markdown > p:last-child");
  await openScreen(page, "Repositories");
  await expectInert(page, ".card");
  expect(alerts).toEqual([]);
  await page.close();
});

test("public uploads cannot run in the app's origin", async ({ operator, page }) => {
  const user = new Client(operator.origin.replace("operator.", "")); // the open default community
  const upload = async (data: string) =>
    (await user.upload("file", data)).find((field) => field.startsWith("url "))?.slice(4) ?? "";
  await page.goto(user.origin);
  for (const url of [await upload(svg), await upload(html)]) {
    await Promise.all([page.waitForEvent("download"), page.evaluate((url) => location.assign(url), url)]);
  }

  // Even injected markup cannot load an upload as a script.
  const blocked = page.waitForEvent("console", (line) =>
    /Content.Security.Policy.*script-src/.test(line.text()),
  );
  const markup = `<iframe srcdoc="<script src='${await upload("alert(1)")}'></script>"></iframe>`;
  await page.evaluate((markup) => document.body.insertAdjacentHTML("beforeend", markup), markup);
  await blocked;
});
