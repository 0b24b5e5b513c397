// The benchmarks simulate this app with tools/internal/sim. Their figures hold only while the two agree.

import { expect, type Page } from "@playwright/test";
import { bytesToHex } from "nostr-tools/utils";
import { Kind } from "../src/relay/events";
import type { ChannelPage } from "../src/relay/schema";
import { run } from "./cluster";
import { composer, link, message, openAs, returnTo, test } from "./fixtures";

/** The fields whose values differ between two tabs, and cost the relay the same. */
const incidental = ["cursor", "since", "client", "message", "around"];

/** Sorts lists and fields, and drops the incidental ones. */
function canonical(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonical).sort()}]`;
  if (typeof value !== "object" || value === null) return String(value);
  const fields = Object.entries(value).filter(([name]) => !incidental.includes(name));
  return `{${fields.map(([name, field]) => `${name}:${canonical(field)}`).sort()}}`;
}

/** Describes a WebSocket frame, or the method, URL and body of an HTTP request. */
function describe([label, first, ...rest]: unknown[]): string {
  if (label === "CLOSE") return label;
  if (label === "REQ" || label === "READ") return `${label} ${canonical(rest)}`;
  if (label === "EVENT") return `EVENT ${(first as { kind: number }).kind}`;
  const { pathname, searchParams } = new URL(String(first));
  searchParams.sort();
  return `${label} ${pathname}?${searchParams} ${rest[0] ? canonical(JSON.parse(String(rest[0]))) : ""}`;
}

const probe = describe(["REQ", "probe", { ids: [] }]);

/** Collects what a page sends, apart from its login. */
function record(page: Page) {
  const sent: string[] = [];
  page.on("request", (request) => {
    const { pathname } = new URL(request.url());
    // The gateway answers these by itself.
    if (request.resourceType() !== "fetch" || ["/", "/info"].includes(pathname)) return;
    if (!pathname.startsWith("/assets/"))
      sent.push(describe([request.method(), request.url(), request.postData()]));
  });
  page.on("websocket", (socket) =>
    socket.on("framesent", ({ payload }) => {
      const frame = JSON.parse(String(payload));
      if (frame[0] !== "AUTH") sent.push(describe(frame));
    }),
  );
  return sent;
}

test("the simulated app sends the requests of the real one", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam");
  const ada = await owner.addMember("Ada");
  await sam.publish(Kind.OpenConversation, { p: ada.pubkey });
  const [conversation] = (await sam.get<ChannelPage>("/api/channels?joined=true")).channels.map(
    ({ id }) => id,
  );
  for (const h of ["first", "second"]) {
    await ada.publish(Kind.CreateChannel, { h, name: h });
    await sam.publish(Kind.JoinRequest, { h });
  }
  const channels = ["first", "second", conversation as string];
  for (const h of channels) await ada.publish(Kind.Chat, { h }, "welcome");
  const script = ["run", "./tools/internal/sim/transcript", sam.origin, bytesToHex(sam.secret), ...channels];
  const early = await owner.addMember("Early");
  const others = await Promise.all(["Bo", "Cy", "Di", "Ed", "Flo"].map((name) => owner.addMember(name)));
  const crowd = [early, ...others];
  const simulated: Record<string, unknown[][]> = JSON.parse(
    run("go", ...script, ...crowd.map(({ pubkey }) => pubkey)),
  );

  const page = await newPage();
  await page.clock.install();
  await openAs(page, sam);
  const sidebar = page.getByRole("navigation");
  await link(sidebar, "first").click();
  await expect(message(page, "welcome")).toContainText("Ada");
  await expect(link(sidebar, "first")).not.toHaveAccessibleName(/unread/);
  await sam.post("/api/read", { marks: [{ channel: "first" }] });
  for (const h of channels.slice(1)) await ada.publish(Kind.Chat, { h }, "unread");
  await page.goto("about:blank");

  const sent = record(page);
  // A request that comes late makes the next step fail.
  async function compare(step: string, action: () => Promise<unknown>, ignored?: string) {
    await action();
    const expected = simulated[step]?.map(describe).sort();
    // A jump of the clock causes a probe too.
    const isCompared = (request: string) =>
      request === probe ? step === "return" : !ignored || !request.startsWith(ignored);
    const compared = () => sent.filter(isCompared).sort();
    await expect.poll(compared, { message: step }).toEqual(expected);
    sent.length = 0;
  }
  await compare("start", () => page.goto(`${sam.origin}/#/channels/first`));
  await compare("conversation", () => link(sidebar, "Ada").click());
  await compare("switch", () => link(sidebar, "second").click());
  await compare("post", async () => {
    await composer(page).fill("hello");
    await composer(page).press("Enter");
  });
  let live = "";
  await compare("arrival", async () => {
    live = await ada.publish(Kind.Chat, { h: "second" }, "live");
  });
  await compare("idle minute", () => page.clock.fastForward(60_000));
  await compare("reopen", () => link(sidebar, "first").click());
  await compare("reopen again", () => link(sidebar, "second").click());
  await compare("return", () => returnTo(page));

  await compare("burst of reactions", async () => {
    for (const person of crowd) await person.publish(Kind.Reaction, { h: "second", e: live }, "🎉");
    await expect(page.getByRole("button", { name: `🎉 ${crowd.length}` })).toBeVisible();
  });
  // The number of read marks depends on how quickly the messages arrive.
  await compare(
    "burst of messages",
    async () => {
      // The first lookup stays in flight until all messages have arrived, so that timing decides nothing.
      let release = () => {};
      const held = new Promise<void>((resolve) => (release = resolve));
      await page.route("**/api/names", (route) => held.then(() => route.continue()));
      await Promise.all([
        page.waitForRequest("**/api/names"),
        early.publish(Kind.Chat, { h: "second" }, "early"),
      ]);
      for (const [i, person] of others.entries()) {
        await person.publish(Kind.Chat, { h: "second" }, `crowd ${i}`);
        await expect(message(page, `crowd ${i}`)).toBeVisible();
      }
      release();
    },
    "READ",
  );
});
