// Runs the real web app for three people. See browser.go.

import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "@playwright/test";

const { origin, channel, people } = JSON.parse(process.argv[1]);
const postIntervalMs = 10_000;
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--no-sandbox"] });
const errors = [];
const notices = new Set();
const posted = [];
let shed = 0;

async function open({ secret, pubkey }, gateway, watch) {
  // The window is tall enough for every message.
  const context = await browser.newContext({ viewport: { width: 900, height: 2400 }, reducedMotion: "reduce" });
  await context.addCookies([{ name: "gateway", value: gateway, url: origin }]);
  const page = await context.newPage();
  page.setDefaultTimeout(180_000);
  watch?.(page);
  const session = JSON.stringify({ version: 0, state: { pubkey, credentials: { type: "key", secret } } });
  await page.addInitScript((json) => location.host && localStorage.setItem("session", json), session);
  await page.exposeFunction("reportNotice", (text) => void (text && notices.add(text)));
  await page.goto(`${origin}/#/channels/${channel}`);
  await page.evaluate(() => {
    const report = () => reportNotice(document.querySelector("[role=status]")?.textContent);
    new MutationObserver(report).observe(document.body, { subtree: true, childList: true, characterData: true });
    // Without a GPU, a spinner would take the load generator's CPU time.
    setInterval(() => document.getAnimations().forEach((animation) => animation.cancel()), 500);
  });
  return page;
}

function watchBystander(page) {
  page.on("response", (response) => {
    if (response.status() >= 429) errors.push(`${response.url()}: status ${response.status()}`);
  });
  page.on("websocket", (socket) => {
    socket.on("close", () => errors.push("the socket closed"));
    const sheddable = new Set(); // the IDs of typing and presence events
    socket.on("framesent", ({ payload }) => {
      const [label, event] = JSON.parse(payload);
      if (label === "EVENT" && [20001, 20002].includes(event.kind)) sheddable.add(event.id);
    });
    socket.on("framereceived", ({ payload }) => {
      const [label, id, accepted, message] = JSON.parse(payload);
      const refused = label === "OK" && !accepted;
      if (refused && sheddable.has(id) && message === "error: overloaded, try again later") shed++;
      else if (refused || label === "CLOSED") errors.push(payload);
    });
  });
}

const shown = (page, text) => page.locator("article").getByText(text, { exact: true });

async function post(page) {
  const text = `message ${posted.length + 1}`;
  const composer = page.getByPlaceholder(`Message #${channel}`);
  await composer.fill(text);
  await composer.press("Enter");
  posted.push(text);
}

/** Returns how many of the messages so far a page does not show exactly once, after waiting for the last. */
async function countMissing(page) {
  const texts = [...posted];
  await shown(page, texts.at(-1))
    .waitFor()
    .catch(() => {});
  const counts = await Promise.all(texts.map((text) => shown(page, text).count()));
  return counts.filter((count) => count !== 1).length;
}

try {
  const bystander = await open(people[0], "survivor", watchBystander);
  const displaced = await open(people[1], "doomed");
  await post(bystander);
  await shown(displaced, posted[0]).waitFor();
  const posting = setInterval(() => post(bystander).catch((error) => errors.push(error.message)), postIntervalMs);
  let connecting;
  const commands = {
    ready: () => 0,
    recover: () => countMissing(displaced),
    arrive: () => {
      connecting = sleep(postIntervalMs).then(() => open(people[2], "survivor"));
      return 0;
    },
    finish: async () => {
      const missing = await Promise.all([displaced, await connecting].map(countMissing));
      return missing[0] + missing[1];
    },
  };
  for await (const command of createInterface({ input: process.stdin })) {
    const missing = await commands[command]();
    console.log(JSON.stringify({ missing, messages: posted.length, errors, shed, notices: [...notices] }));
  }
  clearInterval(posting);
} finally {
  await browser.close();
}
