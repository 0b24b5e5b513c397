import { expect, type Page } from "@playwright/test";
import { replica, run } from "./cluster";
import { ageSessions, approveAtDex, declareCommunity, signInAgain, startDex } from "./company";
import {
  button,
  composer,
  field,
  link,
  message,
  openAdmin,
  openAs,
  originOf,
  say,
  submitDialog,
  test,
} from "./fixtures";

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

async function signInAtDex(page: Page, name: string) {
  await button(page, "Sign in with your company account").click();
  await approveAtDex(page, name);
  await expect(page.getByTitle("Account")).toContainText(name);
}

test("with Dex, an employee keeps her conversations through a move of issuer", async ({ newPage }) => {
  const origin = originOf(`moving-${Date.now()}`);
  const before = await startDex(origin);
  const after = await startDex(origin);
  declareCommunity(origin, before.issuer);
  const [ada, grace] = [await newPage(), await newPage()];
  for (const page of [ada, grace]) await page.goto(origin);
  await signInAtDex(ada, "Ada");
  await signInAtDex(grace, "Grace");
  await button(grace, "New direct message").click();
  await field(grace, "People").fill("Ada");
  await grace.getByRole("option", { name: "Ada" }).click();
  await submitDialog(grace, "Start");
  await say(grace, "Before the move");
  await expect(link(ada.getByRole("navigation"), "Grace")).toBeVisible();

  expect(() => declareCommunity(origin, after.issuer)).toThrow(/would strand the accounts/);
  const issuers = ["--from", before.issuer, "--to", after.issuer];
  const flags = [...issuers, "--same-subjects", "--yes", "--ingest", replica("ingest").address];
  const moved = run("bin/apiary", "community", "move-accounts", new URL(origin).hostname, ...flags);
  expect(moved).toMatch(/^moved .* grace@example.com$/m);
  await expect(button(grace, "Sign in with your company account")).toBeVisible();
  declareCommunity(origin, after.issuer);
  before.stop();

  await signInAtDex(grace, "Grace");
  await link(grace.getByRole("navigation"), "Ada").click();
  await expect(message(grace, "Before the move")).toBeVisible();
  await say(grace, "After the move");
  await expect(composer(grace)).toBeEmpty();

  const laptop = await newPage(); // it has nothing cached
  await laptop.goto(origin);
  await signInAtDex(laptop, "Ada");
  await link(laptop.getByRole("navigation"), "Grace").click();
  await expect(message(laptop, "the move")).toContainText(["Before the move", "After the move"]);
  await openAdmin(laptop, "Storage");
  await expect(laptop.getByText("Waiting for deletion")).toBeVisible();
  after.stop();
});

test("an owner is warned before a new issuer strands accounts", async ({ owner, newPage }) => {
  const before = await startDex(owner.origin);
  const after = await startDex(owner.origin);
  const admin = await openAs(await newPage(), owner);
  const enter = async (issuer: string) => {
    await field(admin, "Issuer URL").fill(issuer);
    await field(admin, "Client ID").fill("apiary");
    await admin.getByLabel("Client secret").fill("client secret");
    await admin.getByLabel("Admit every account").check();
  };
  await openAdmin(admin, "Company sign-in");
  await enter(before.issuer);
  await button(admin, "Connect provider").click();
  await expect(admin.getByText("Settings saved.")).toBeVisible();
  const grace = await newPage();
  await grace.goto(owner.origin);
  await signInAtDex(grace, "Grace");

  const current = () => owner.get("/api/sign-in/provider");
  await enter(after.issuer);
  await button(admin, "Save").click();
  await expect(admin.getByRole("dialog")).toContainText("ask the relay's operator to move the accounts");
  expect(await current()).toMatchObject({ issuer: before.issuer });
  await submitDialog(admin, "Change issuer anyway");
  expect(await current()).toMatchObject({ issuer: after.issuer });
  before.stop();
  after.stop();
});
