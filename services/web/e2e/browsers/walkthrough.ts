// One short visit in each engine that the other tests do not use.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { expect } from "@playwright/test";
import type { Client } from "../../demo/client";
import { repositoryRoot } from "../../demo/server";
import { type Event, Kind, tagValues } from "../../src/relay/events";
import { test } from "../fixtures";
import { type Browser, startFirefox, startWebKit } from "./drivers";

/** Forwards connections to a local port while it is online. WebDriver cannot take a browser offline. */
async function startNetwork(target: number) {
  const sockets = new Set<Socket>();
  let online = true;
  const server = createServer((client) => {
    if (!online) return void client.destroy();
    const relay = connect(target, "127.0.0.1");
    client.pipe(relay).pipe(client);
    sockets.add(client);
    for (const socket of [client, relay]) {
      socket.on("error", () => {}); // close follows
      socket.on("close", () => {
        sockets.delete(client);
        client.destroy();
        relay.destroy();
      });
    }
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const setOnline = (value: boolean) => {
    online = value;
    if (!online) for (const socket of sockets) socket.destroy();
  };
  return { port: (server.address() as AddressInfo).port, setOnline };
}

const general = { h: "general" };
const composer = "//textarea[starts-with(@aria-label, 'Message')]";
const button = (label: string) => `//button[normalize-space() = '${label}' or @aria-label = '${label}']`;

async function walk(browser: Browser, owner: Client) {
  await owner.publish(Kind.Metadata, {}, JSON.stringify({ name: "田中" }));
  await owner.publish(Kind.CreateChannel, { ...general, name: "general" });
  await owner.patch("/api/settings", { default_channels: ["general"] });
  const invite = new URL((await owner.post<{ url: string }>("/api/invites", {})).url);
  const network = await startNetwork(Number(invite.port));
  invite.port = String(network.port);

  const see = (xpath: string) => {
    const count = `document.evaluate(${JSON.stringify(`count(${xpath})`)}, document).numberValue`;
    return expect.poll(() => browser.evaluate(count), xpath).toBeGreaterThan(0);
  };
  const stored = async (text: string) => {
    const events = await owner.post<Event[]>("/query", [{ kinds: [Kind.Chat] }]);
    return events.filter(({ content }) => content.includes(text));
  };
  const seeMention = (text: string) =>
    expect
      .poll(async () => (await stored(text)).map((event) => tagValues(event, "p")))
      .toEqual([[owner.pubkey]]);

  await test.step("join", async () => {
    await browser.open(invite.href);
    await browser.type("//input[@name = 'name']", "Sam");
    await browser.click("//label[. = 'I accept these terms']");
    await browser.click(button("Accept invite"));
    await browser.click("//label[. = 'I have saved my key']");
    await browser.click(button("Continue"));
  });

  await test.step("send", async () => {
    await browser.type(composer, "Hello from **here**\n");
    await see("//article//strong[. = 'here']");
    await expect.poll(() => stored("Hello")).toHaveLength(1);
  });

  await test.step("mention", async () => {
    await browser.type(composer, "@田");
    await browser.click("//*[@role = 'option'][contains(., '田中')]");
    await browser.type(composer, "please look\n");
    await seeMention("please look");
  });

  await test.step("upload", async () => {
    await browser.chooseFile(
      "//input[@type = 'file']",
      join(repositoryRoot, "services/web/public/assets/icon-192.png"),
    );
    await see("//*[contains(@class, 'pending-file')]");
    await browser.click(button("Send"));
    await see("//article//img[@alt = 'icon-192.png']");
    await expect
      .poll(() => browser.evaluate("document.querySelector('.image-preview img').naturalWidth"))
      .toBe(192);
  });

  await test.step("search", async () => {
    await browser.click("//a[@aria-label = 'Search']");
    await browser.type("//input[@type = 'search']", "hello");
    await browser.click("//a//mark[. = 'Hello']");
    await see("//*[@data-row][@aria-current][contains(., 'Hello')]");
  });

  await test.step("go offline and return", async () => {
    network.setOnline(false);
    await see("//*[@role = 'status'][contains(., 'Reconnecting')]");
    await browser.type(composer, "@田中さん from the tunnel\n");
    await see("//article[contains(., 'from the tunnel')]");
    await owner.publish(Kind.Chat, general, "while you were away");
    expect(await stored("tunnel")).toEqual([]);
    network.setOnline(true);
    await see("//article[contains(., 'while you were away')]");
    await seeMention("tunnel");
  });
}

for (const [name, start] of Object.entries({ Firefox: startFirefox, WebKit: startWebKit })) {
  test(`a new member's first visit in ${name}`, async ({ owner }) => {
    const browser = await start();
    await walk(browser, owner).finally(() => browser.close());
  });
}
