// Checks the web app's sidebar and pickers. See browser.go.

import { chromium, expect as strict } from "@playwright/test";

const expect = strict.configure({ timeout: 60_000 });
const { origin, secret, pubkey, channels, everyone, colleague } = JSON.parse(process.argv[1]);
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--no-sandbox"] });
try {
  const page = await browser.newPage({ viewport: { width: 1280, height: 900 } });
  page.setDefaultTimeout(60_000);
  const session = JSON.stringify({ version: 0, state: { pubkey, credentials: { type: "key", secret } } });
  await page.addInitScript((json) => location.host && localStorage.setItem("session", json), session);
  await page.goto(`${origin}/#/channels/${everyone}`);
  for (const id of channels) await expect(page.locator(`nav a[href$="/channels/${id}"]`).first()).toBeAttached();

  const composer = page.getByPlaceholder("Message #everyone");
  await composer.pressSequentially(`@${colleague.split(" ").at(-1)}`);
  await expect(page.getByRole("option", { name: colleague }).first()).toBeVisible();
  await composer.fill("");

  await page.keyboard.press("Control+k");
  await page.getByRole("combobox", { name: "Channel or person" }).fill(colleague);
  await expect(page.getByRole("dialog").getByRole("option", { name: colleague }).first()).toBeVisible();
} finally {
  await browser.close();
}
