import { expect } from "@playwright/test";
import { ageSessions, approveAtDex, declareCommunity, signInAgain, startDex } from "./company";
import { button, field, openAdmin, originOf, test } from "./fixtures";

test("with Dex, an admin with an old session changes a setting", async ({ newPage }) => {
  const origin = originOf(`dex-${Date.now()}`);
  const dex = await startDex(origin);
  declareCommunity(origin, dex.issuer);
  const page = await newPage();
  await page.goto(origin);
  await button(page, "Sign in with your company account").click();
  await approveAtDex(page, "Ada");
  await openAdmin(page, "Settings");
  ageSessions(origin);

  await field(page, "Description").fill("Changed after three days");
  await button(page, "Save").click();
  await signInAgain(page, (tab) => approveAtDex(tab, "Ada"));
  await expect(page.getByText("Settings saved.")).toBeVisible();
  await page.reload();
  await expect(field(page, "Description")).toHaveValue("Changed after three days");
  dex.stop();
});
