import { expect, type WebSocketRoute } from "@playwright/test";
import { nsecEncode } from "nostr-tools/nip19";
import { decrypt, encrypt, getConversationKey } from "nostr-tools/nip44";
import { type EventTemplate, finalizeEvent } from "nostr-tools/pure";
import { bytesToHex } from "nostr-tools/utils";
import { Client } from "../demo/client";
import { check } from "./check";
import { button, join, openAs, submitDialog, test } from "./fixtures";

/** Acts as a relay with a NIP-46 signer behind it. */
function serveSigner(socket: WebSocketRoute, { secret, pubkey }: Client) {
  const methods: Record<string, (param: string) => string> = {
    connect: () => "ack",
    get_public_key: () => pubkey,
    sign_event: (template) => JSON.stringify(finalizeEvent(JSON.parse(template), secret)),
  };
  let subscription = "";
  socket.onMessage((frame) => {
    const [label, payload] = JSON.parse(String(frame));
    if (label === "REQ") subscription = payload;
    if (label !== "EVENT") return;
    const key = getConversationKey(secret, payload.pubkey);
    const { id, method, params } = JSON.parse(decrypt(payload.content, key));
    const content = encrypt(JSON.stringify({ id, result: methods[method]?.(params[0]) }), key);
    const response = finalizeEvent({ ...payload, tags: [["p", payload.pubkey]], content }, secret);
    socket.send(JSON.stringify(["OK", payload.id, true, ""]));
    socket.send(JSON.stringify(["EVENT", subscription, response]));
  });
}

test("every kind of signer works, and the key never reaches the relay", async ({ owner, newPage }) => {
  const user = await owner.addMember("Carol");
  const page = await newPage();
  let traffic = "";
  page.on("request", (request) => {
    const [scheme, value = ""] = request.headers().authorization?.split(" ") ?? [];
    traffic += request.url() + request.postData() + (scheme === "Nostr" ? atob(value) : value);
  });
  page.on("websocket", (socket) =>
    socket.on("framesent", ({ payload }) => {
      traffic += payload;
    }),
  );
  await page.routeWebSocket(/signer\.localhost/, (socket) => serveSigner(socket, user));
  await page.exposeFunction("getPublicKey", () => user.pubkey);
  await page.exposeFunction("signEvent", (template: EventTemplate) => finalizeEvent(template, user.secret));
  await page.addInitScript("window.nostr = { getPublicKey, signEvent }");
  await page.goto(user.origin);

  for (const credentials of [
    nsecEncode(user.secret),
    `bunker://${user.pubkey}?relay=wss://signer.localhost`,
  ]) {
    await button(page, "I already use Nostr").click();
    await button(page, "Key or remote signer").click();
    await submitDialog(page, "Sign in", { "Secret key or bunker URL": credentials });
    await expect(page.getByTitle("Account")).toContainText("CarolOnline");
    await page.getByTitle("Account").click();
    await page.getByRole("menuitem", { name: "Sign out" }).click();
    await submitDialog(page, "Sign out");
  }
  await button(page, "I already use Nostr").click();
  await button(page, "Browser extension").click();
  await expect(page.getByTitle("Account")).toContainText("CarolOnline");

  expect(traffic).toContain('["AUTH"');
  for (const encode of [nsecEncode, bytesToHex]) expect(traffic).not.toContain(encode(user.secret));
});

test("the operator view rejects a community's owner", async ({ owner, operator, newPage }) => {
  const page = await openAs(await newPage(), new Client(operator.origin, owner.secret));
  await expect(page.getByText("Operators only")).toBeVisible();
});

test("a second tab follows a sign-in, so it cannot overwrite the key", async ({ owner, newPage }) => {
  const user = await owner.addMember("Carol");
  const first = await newPage();
  await first.goto(user.origin);
  await expect(button(first, "Create account")).toBeVisible();
  await openAs(await first.context().newPage(), user);
  await expect(first.getByTitle("Account")).toContainText("Carol");
});

test("an invite takes two screens, with a new key or with one's own", async ({ owner, newPage }) => {
  const { url } = await owner.post<{ url: string }>("/api/invites", {});
  const newcomer = await newPage();
  const titles = new Set<string>();
  await newcomer.exposeFunction("noteTitle", (title: string) => title && titles.add(title));
  await newcomer.addInitScript(`new MutationObserver(() =>
    noteTitle(document.querySelector(".welcome h1")?.textContent)).observe(document, { subtree: true, childList: true })`);
  await join(newcomer, url, "Sam");
  await expect(newcomer.getByTitle("Account")).toContainText("SamOnline");
  expect([...titles]).toEqual(["You're invited to Test team", "Back up your key"]);

  const page = await newPage();
  await page.goto(url);
  await button(page, "Use your saved key").click();
  await submitDialog(page, "Sign in", {
    "Secret key or bunker URL": nsecEncode(new Client(owner.origin).secret),
  });
  await check(page, "join-signed-in", "Join Test team");
  await page.getByLabel("I accept these terms").check();
  await button(page, "Accept invite").click();
  await expect(page.getByTitle("Account")).toContainText("Online");
});
