import { expect } from "@playwright/test";
import { seedIncident } from "../demo/incident";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import { button, chooseFromMenu, field, link, message, openAs, submitDialog, test } from "./fixtures";

test("an admin manages webhooks, and the sample incident is one thread", async ({
  owner,
  newPage,
  startAgent,
}) => {
  const priya = await owner.addMember("Priya");
  await owner.publish(Kind.CreateChannel, { h: "incidents", name: "incidents" });
  await priya.publish(Kind.JoinRequest, { h: "incidents" });
  startAgent(await owner.post("/api/agents", { name: "Scout", channels: ["incidents"] }));
  await seedIncident(owner, priya);
  const page = await openAs(await newPage(), owner);

  await chooseFromMenu(button(page, "Channel menu"), "Incoming webhooks");
  const dialog = page.getByRole("dialog");
  await field(dialog, "Name").fill("Nightly build");
  await button(dialog, "Create webhook").click();
  const url = await field(dialog, "Webhook URL").inputValue();
  await owner.callWebhook(url, { text: "Build *passed*", username: "Priya" });
  await button(dialog, "Done").click();
  const row = dialog.getByRole("group", { name: "Nightly build" });
  await button(row, "Revoke").click();
  await button(row, "Revoke for good").click();
  await expect(row).toBeHidden();
  await expect(dialog.getByRole("group", { name: "Alertmanager" })).toContainText("Last posted");
  await expect(owner.callWebhook(url, { text: "Again" })).rejects.toThrow("no such webhook");
  await page.keyboard.press("Escape");

  await expect(message(page, "Build passed")).toContainText(/^Nightly build\s*Bot/);
  await link(message(page, "FIRING"), "5 replies").click();
  await expect(page.getByRole("region", { name: "Thread" }).getByRole("article")).toHaveText([
    /^Alertmanager\s*Bot.*FIRING/s,
    /investigate/,
    /I propose/,
    /is approved/,
    /Done/,
    /^Alertmanager\s*Bot.*RESOLVED/s,
  ]);
});

test("an admin lists all webhooks, and revokes one in a private channel", async ({ owner, newPage }) => {
  const priya = await owner.addMember("Priya");
  const page = await openAs(await newPage(), owner, "/admin/webhooks");
  await check(page, "admin-webhooks-empty", "No webhooks yet");
  await owner.publish(Kind.CreateChannel, { h: "deploys", name: "deploys" });
  await owner.post("/api/webhooks", { channel: "deploys", name: "Nightly build" });
  await priya.publish(Kind.CreateChannel, { h: "pay", name: "payroll", visibility: "private" });
  const { url } = await priya.post<{ url: string }>("/api/webhooks", { channel: "pay", name: "Salaries" });
  await page.reload();
  await check(page, "admin-webhooks", "Nightly build");
  await expect(page.getByRole("main")).not.toContainText(/payroll|Salaries/);
  const row = page.getByRole("row").filter({ hasText: "A private channel" });
  await button(row, "Revoke").click();
  await check(page, "admin-webhooks-revoke", "Its URL stops working");
  await submitDialog(page, "Revoke for good");
  await expect(row).toBeHidden();
  await expect(owner.callWebhook(url, { text: "Again" })).rejects.toThrow("no such webhook");
});
