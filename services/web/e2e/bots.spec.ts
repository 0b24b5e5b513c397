import { expect } from "@playwright/test";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import {
  abandonDialog,
  act,
  button,
  chooseFromMenu,
  field,
  link,
  message,
  openAdmin,
  openAs,
  openScreen,
  test,
} from "./fixtures";

test("an admin creates a bot, and moves a webhook and a workflow to it", async ({ owner, newPage }) => {
  await owner.publish(Kind.CreateChannel, { h: "deploys", name: "deploys" });
  const hook = await owner.post<{ url: string }>("/api/webhooks", {
    channel: "deploys",
    name: "Nightly build",
  });
  const id = crypto.randomUUID();
  const source = "name: Greet\ntrigger: {on: manual}\nsteps: [{id: a, action: send_message, text: Hello}]";
  await owner.publish(Kind.Workflow, { d: id, h: "deploys" }, source);
  const page = await openAs(await newPage(), owner);
  const dialog = page.getByRole("dialog");

  await openAdmin(page, "Bots");
  await button(page, "New bot").click();
  await field(dialog, "Name").fill("Deploy");
  await button(dialog, "Create bot").click();
  const section = page.getByRole("group", { name: "Deploy" });
  await button(section, "New token").click();
  await field(dialog, "Name").fill("ci");
  await dialog.getByLabel("Find people by email address").check();
  await button(dialog, "Create token").click();
  const token = await field(dialog, "Token").inputValue();
  const baseUrl = await field(dialog, "Base URL for Slack’s libraries").inputValue();
  await abandonDialog(page);
  await expect(section).toContainText(/Post messages.*Find people by email address/);

  await openScreen(page, "Workflows");
  await link(page, "Greet").click();
  await button(page, "Move to a bot").click();
  await expect(dialog.getByRole("combobox")).toHaveValue(/./);
  await button(dialog, "Move to a bot").click();
  await expect(dialog).toBeHidden();
  await link(page, "Edit").click();
  await button(page, "Save workflow").click();
  await button(page, "Run").click();
  await button(dialog, "Start run").click();

  await link(page, "deploys").first().click();
  await expect(message(page, "Hello")).toBeVisible();
  await chooseFromMenu(button(page, "Channel menu"), "Incoming webhooks");
  const row = dialog.getByRole("group", { name: "Nightly build" });
  await button(row, "Move to a bot").click();
  await expect(dialog.getByRole("combobox")).toHaveValue(/./);
  await button(dialog, "Move to a bot").click();
  await expect(row).toContainText("By Deploy");
  await button(row, "New secret").click();
  await button(dialog, "Replace the secret").click();
  const url = await field(dialog, "Webhook URL").inputValue();
  await expect(owner.callWebhook(hook.url, { text: "Old" })).rejects.toThrow("no such webhook");
  await owner.callWebhook(url, { text: "New" });
  await abandonDialog(page);

  await owner.callWebhook(`${baseUrl}chat.postMessage`, { token, channel: "#deploys", text: "Shipped" });
  await expect(message(page, "Shipped")).toContainText(/^Deploy\s*Bot/);
  await act(message(page, "Shipped"), "Reply in thread");
  await expect(page.getByText(/Deploy.* is a bot, and cannot read replies/)).toBeVisible();

  await owner.callWebhook(`${baseUrl}chat.postMessage`, { token, channel: "#deploys", text: "@nobody" });
  await openAdmin(page, "Bots");
  await expect(section).toContainText(/#deploys.*Last problem.*@nobody.*Nightly build/);
  await check(page, "admin-bot-webhooks", "Nightly build");
});
