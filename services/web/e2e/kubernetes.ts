// Signs in at the Dex of `make k8s-e2e`, and checks that the account owns the declared community.
// Usage: kubernetes.ts GATEWAY_PORT DEX_PORT, where both are forwarded from 127.0.0.1.

import { chromium, expect } from "@playwright/test";
import { button, openAdmin } from "./fixtures";

const [gateway, dex] = process.argv.slice(2);
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM,
  args: [
    "--disable-gpu",
    "--no-proxy-server",
    `--host-resolver-rules=MAP team.localhost 127.0.0.1:${gateway}, MAP dex 127.0.0.1:${dex}`,
  ],
});
try {
  const page = await browser.newPage({ locale: "en-US" });
  page.setDefaultTimeout(120_000);
  await page.goto("http://team.localhost");
  await button(page, "Sign in with your company account").click();
  await page.locator("[name=login]").fill("ada@corp.example");
  await page.locator("[name=password]").fill("end-to-end");
  await button(page, "Login").click();
  await openAdmin(page, "Company sign-in");
  await page.getByText("the values of the Helm release").waitFor();
  await expect(button(page, "Test sign-in")).toBeEnabled({ timeout: 120_000 }); // only for an owner
  console.log("ada@corp.example has signed in, and is an owner");
} finally {
  await browser.close();
}
