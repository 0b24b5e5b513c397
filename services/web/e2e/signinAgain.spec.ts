import { expect, type Page } from "@playwright/test";
import { check } from "./check";
import {
  ageSessions,
  approveAs,
  commandLine,
  declareCommunity,
  signInAgain,
  signInAs,
  startProvider,
} from "./company";
import {
  abandonDialog,
  button,
  chooseFromMenu,
  field,
  openAdmin,
  openAs,
  originOf,
  submitDialog,
  test,
} from "./fixtures";
import { startPushService } from "./pushService";

const secretOf = (page: Page): Promise<string> =>
  page.evaluate(() => {
    const { credentials, bearer } = JSON.parse(localStorage.session).state;
    return bearer ?? credentials.secret;
  });

/** Makes a request with a credential, as a thief or a script would. */
const send = (page: Page, secret: string, path: string, data?: object) =>
  page.evaluate(
    async ({ secret, path, body }) => {
      const headers = { Authorization: `Bearer ${secret}`, "Content-Type": "application/json" };
      return (await fetch(path, { method: body ? "POST" : "GET", headers, body })).json();
    },
    { secret, path, body: JSON.stringify(data) },
  );

const expectEnded = (page: Page, secret: string) =>
  expect.poll(async () => (await send(page, secret, "api/tokens")).code).toBe("credential_ended");

/** The provider remembers Ada and her consent, so it shows its form only because the relay asks it to. */
async function enterPassword(tab: Page, name = "Ada") {
  await tab.locator("[name=login]").fill(name);
  await tab.locator("[name=password]").fill("any");
  await button(tab, "Sign-in").click();
}

test("an admin who holds their key is not asked to sign in again", async ({ owner, newPage }) => {
  const page = await openAs(await newPage(), owner);
  await openAdmin(page, "Settings");
  await field(page, "Description").fill("Signed");
  const old = await secretOf(page);
  ageSessions(owner.origin);
  await button(page, "Save").click();
  await expect(page.getByText("Settings saved.")).toBeVisible();
  await expectEnded(page, old);
});

test("an admin with an old session signs in again, and the action finishes @tour", async ({
  newPage,
}, info) => {
  const origin = originOf(`again-${Date.now()}`);
  const provider = await startProvider(origin);
  declareCommunity(origin, provider.issuer);
  const push = await startPushService();
  const colleague = await newPage();
  await colleague.goto(origin);
  await signInAs(colleague, "Grace");
  await expect(colleague.getByTitle("Account")).toContainText("Grace");
  const grace = await colleague.evaluate(() => JSON.parse(localStorage.session).state.pubkey);
  const page = await newPage();
  await page.context().grantPermissions(["notifications"]);
  await page.context().addInitScript(push.script);
  await page.goto(origin);
  await signInAs(page, "Ada");
  await chooseFromMenu(page.getByTitle("Account"), /^Notifications/);
  await page.getByRole("switch", { name: "Push notifications" }).click();
  await expect(page.getByText("(this device)")).toBeVisible();
  await page.keyboard.press("Escape");
  const stolen = await secretOf(page);
  const { token } = await send(page, stolen, "api/tokens", { name: "script", scopes: ["messages:read"] });
  const thiefsDevice = { name: "Thief", endpoint: `${push.origin}/thief`, keys: push.keys };
  expect((await send(page, stolen, "api/notifications/devices", thiefsDevice)).devices).toHaveLength(2);
  const prompt = page.getByRole("dialog", { name: "Confirm that it is you" });
  ageSessions(origin);

  await test.step("cancelling keeps the dialog below, with its form", async () => {
    await openAdmin(page, "Members");
    await chooseFromMenu(button(page, "Manage Grace Lovelace"), "Offboard");
    await field(page, "Reason").fill("Typed before the prompt");
    await button(page, "Offboard").press("Enter");
    await expect(button(prompt, "Sign in again")).toBeFocused();
    await check(page, "sign-in-again", "This action needs a recent sign-in");
    await page.keyboard.press("Escape");
    await expect(page.getByRole("alert")).toContainText("you did not sign in again");
    await expect(field(page, "Reason")).toHaveValue("Typed before the prompt");
    await expect(button(page, "Offboard")).toBeFocused();
    await abandonDialog(page);
  });

  await test.step("an event is sent again, but not for another person", async () => {
    await chooseFromMenu(button(page, "Manage Grace Lovelace"), "Make admin");
    await signInAgain(page, async (tab) => {
      await approveAs(tab, "Grace");
      await check(tab, "sign-in-again-refused", "another person's account");
      await check(page, "sign-in-again-waiting", "Sign in on the tab that has opened");
      expect(await secretOf(page)).toBe(stolen);
      await button(tab, "Try again").click();
      await approveAs(tab, "Ada");
    });
    await expect(page.getByRole("row", { name: "Grace" })).toContainText("Admin");
  });

  await test.step("only the old session and the thief's push device end", async () => {
    await expectEnded(page, stolen);
    expect(await send(page, token, "query", [{ kinds: [9] }])).toEqual([]);
    const { devices } = await send(page, await secretOf(page), "api/notifications");
    expect(devices).toEqual([expect.objectContaining({ name: expect.stringContaining("Chrome") })]);
  });

  await test.step("a request is sent again, and nothing of its form is stored", async () => {
    ageSessions(origin);
    await openAdmin(page, "Settings");
    await field(page, "Description").fill("Only in memory");
    await button(page, "Save").click();
    await signInAgain(page, async (tab) => {
      expect(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage]))).not.toContain(
        "in memory",
      );
      await enterPassword(tab);
    });
    await expect(page.getByText("Settings saved.")).toBeVisible();
  });

  await test.step("the command line administers only after its approver has signed in again", async () => {
    ageSessions(origin);
    const cli = commandLine(origin.replace("http", "ws"), info.outputPath("cli.key"));
    await cli.login(page);
    const advice = /choose "Sign in again and approve"/;
    expect(() => cli.run("settings", "description=Terminal")).toThrow(advice);
    expect(() => cli.run("client", "role", grace, "member")).toThrow(advice);
    await page.goto(origin);
    await cli.login(page, () => signInAgain(page, enterPassword, "Sign in again and approve"));
    cli.run("settings", "description=Terminal");
  });
  provider.stop();

  await test.step("a ban for a week needs no provider", async () => {
    ageSessions(origin);
    await page.goto(origin);
    await openAdmin(page, "Members");
    await chooseFromMenu(button(page, "Manage Grace Lovelace"), "Ban for a week");
    await check(page, "ban-for-a-week", "They keep their role and channels");
    await submitDialog(page, "Ban for a week");
    await expect(page.getByText("Grace Lovelace was banned for a week.")).toBeVisible();
  });
});

test("revoking all others signs in again before it asks what to keep @tour", async ({ newPage }) => {
  const origin = originOf(`revoke-${Date.now()}`);
  const provider = await startProvider(origin);
  declareCommunity(origin, provider.issuer);
  const [stolen, page] = [await newPage(), await newPage()];
  for (const device of [stolen, page]) {
    await device.goto(origin);
    await signInAs(device, "Ada");
    await expect(device.getByTitle("Account")).toContainText("Ada");
  }
  const thief = await secretOf(stolen);
  await send(stolen, thief, "api/invites", {});
  await send(page, await secretOf(page), "api/agents", { name: "Scribe" });
  await chooseFromMenu(page.getByTitle("Account"), "Sessions");
  ageSessions(origin);

  await button(page, "Revoke all others").click();
  await signInAgain(page, enterPassword);
  await page.getByLabel("Agent Scribe").check(); // the replaced session made it
  await check(page, "revoke-all-others", "Select what you recognize");
  await submitDialog(page, "Revoke");
  await check(page, "delegations", "A revoked session");
  await expectEnded(page, thief);
  const { agents } = await send(page, await secretOf(page), "api/agents");
  expect(agents).toEqual([expect.objectContaining({ name: "Scribe" })]);
  provider.stop();
});
