// The browser's part of `make k8s-e2e`. Usage:
//
//   kubernetes.ts owner LINK         opens an owner's link, and adds an agent
//   kubernetes.ts node-access LINK   opens it, and checks that the Agents page warns of the agent Probe
//   kubernetes.ts sign-in GATEWAY_PORT DEX_PORT   signs in at Dex; both ports are forwarded from 127.0.0.1

import { chromium, expect, type Page } from "@playwright/test";
import { button, field, openAdmin, openScreen, submitDialog } from "./fixtures";

const [task, ...args] = process.argv.slice(2);
const timeout = 120_000;

async function openAgentsAsOwner(page: Page, link = "") {
  await page.goto(link);
  await field(page, "Your name").fill("Maya");
  await button(page, "Accept invite").click();
  await page.getByLabel("I have saved my key").check();
  await button(page, "Continue").click();
  await openScreen(page, "Agents");
}

async function addAgent(page: Page) {
  await openAgentsAsOwner(page, args[0]);
  await button(page, "Add an agent").click();
  await submitDialog(page, "Add agent", { Name: "Helper" });
  await page.getByText(/APIARY_TOKEN=\S+ apiary agent run --relay http:\/\/localhost:3000/).waitFor();
  console.log("the link has signed in an owner, who has added an agent");
}

async function findWarning(page: Page) {
  await openAgentsAsOwner(page, args[0]);
  await page.getByLabel("Show everyone's agents").check();
  await page.getByRole("article", { name: "Probe" }).getByText("their Kubernetes node").waitFor();
  console.log("the Agents page says that the agent can reach its node");
}

async function signIn(page: Page) {
  await page.goto("http://team.localhost");
  await button(page, "Sign in with your company account").click();
  await page.locator("[name=login]").fill("ada@corp.example");
  await page.locator("[name=password]").fill("end-to-end");
  await button(page, "Login").click();
  await openAdmin(page, "Company sign-in");
  await page.getByText("the values of the Helm release").waitFor();
  await expect(button(page, "Test sign-in")).toBeEnabled({ timeout }); // only for an owner
  console.log("ada@corp.example has signed in, and is an owner");
}

const run = { owner: addAgent, "node-access": findWarning, "sign-in": signIn }[task ?? ""];
if (!run) throw new Error(`unknown task ${task}`);
const hosts = `--host-resolver-rules=MAP team.localhost 127.0.0.1:${args[0]}, MAP dex 127.0.0.1:${args[1]}`;
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM,
  args: ["--disable-gpu", "--no-proxy-server", ...(run === signIn ? [hosts] : [])],
});
const page = await browser.newPage({ locale: "en-US" });
try {
  page.setDefaultTimeout(timeout);
  await run(page);
} catch (error) {
  console.error(await page.locator("body").ariaSnapshot());
  throw error;
} finally {
  await browser.close();
}
