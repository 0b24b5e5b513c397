// Drives the system's own Firefox and WebKitGTK. Playwright needs patched builds of both, so Firefox is
// driven by Puppeteer, and WebKitGTK through WebDriver (https://www.w3.org/TR/webdriver2/).

import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect } from "@playwright/test";
import puppeteer, { type ElementHandle } from "puppeteer-core";
import { freePort } from "../cluster";

/** One window. Elements are selected by XPath, and every action waits for its element. */
export interface Browser {
  open(url: string): Promise<unknown>;
  click(xpath: string): Promise<unknown>;
  /** Presses a key for each character. "\n" is Enter. */
  type(xpath: string, text: string): Promise<unknown>;
  chooseFile(xpath: string, path: string): Promise<unknown>;
  evaluate(expression: string): Promise<unknown>;
  close(): Promise<unknown>;
}

const patiently = { timeout: 60_000 };

export async function startFirefox(): Promise<Browser> {
  const browser = await puppeteer.launch({
    browser: "firefox",
    executablePath: process.env.FIREFOX,
    defaultViewport: { width: 1200, height: 820 },
    // Without a mouse, the app would take the browser for a phone's.
    extraPrefsFirefox: { "ui.primaryPointerCapabilities": 6, "ui.allPointerCapabilities": 6 },
    ...patiently,
  });
  const page = await browser.newPage();
  page.setDefaultTimeout(patiently.timeout);
  const find = async (xpath: string) =>
    (await page.waitForSelector(`xpath/${xpath}`)) as ElementHandle<HTMLInputElement>;
  return {
    open: (url) => page.goto(url),
    click: (xpath) => page.locator(`xpath/${xpath}`).click(),
    type: async (xpath, text) => (await find(xpath)).type(text),
    chooseFile: async (xpath, path) => (await find(xpath)).uploadFile(path),
    evaluate: (expression) => page.evaluate(expression),
    close: () => browser.close(),
  };
}

const enterKey = "\uE007";

/** It needs a display, which can be Xvfb. */
export async function startWebKit(): Promise<Browser> {
  const port = await freePort();
  const driver = spawn("WebKitWebDriver", ["--host=127.0.0.1", `--port=${port}`], { stdio: "ignore" });
  await once(driver, "spawn");
  const exited = once(driver, "exit");
  const request = async (method: string, path: string, body?: object) => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { method, body: JSON.stringify(body) });
    const { value } = await response.json();
    if (!response.ok) throw new Error(`${path} ${JSON.stringify(body)}: ${value.error} ${value.message}`);
    return value;
  };
  const stop = () => {
    driver.kill();
    return exited;
  };
  const connect = async () => {
    await expect(() => request("GET", "/status")).toPass(patiently);
    return request("POST", "/session", { capabilities: { alwaysMatch: { pageLoadStrategy: "none" } } });
  };
  const { sessionId } = await connect().catch((error) => stop().then(() => Promise.reject(error)));
  const post = (path: string, body = {}) => request("POST", `/session/${sessionId}${path}`, body);
  const act = (xpath: string, action: string, body?: object) =>
    expect(async () => {
      const [id] = Object.values(await post("/element", { using: "xpath", value: xpath }));
      await post(`/element/${id}/${action}`, body);
    }).toPass(patiently);
  await post("/window/rect", { width: 1200, height: 820 });
  return {
    open: (url) => post("/url", { url }),
    click: (xpath) => act(xpath, "click"),
    type: (xpath, text) => act(xpath, "value", { text: text.replaceAll("\n", enterKey) }),
    chooseFile: (xpath, path) => act(xpath, "value", { text: path }),
    evaluate: (expression) => post("/execute/sync", { script: `return ${expression}`, args: [] }),
    close: () => request("DELETE", `/session/${sessionId}`).finally(stop),
  };
}
