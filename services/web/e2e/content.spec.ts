import { expect } from "@playwright/test";
import { npubEncode } from "nostr-tools/nip19";
import { type Event, Kind, now } from "../src/relay/events";
import { button, field, link, message, openAs, openScreen, say, test } from "./fixtures";

const general = { h: "general" };

/** Returns a second of silence as 8-bit PCM in a WAV file. */
function silence(): Buffer {
  const rate = 8000;
  const file = Buffer.alloc(44 + rate, 128);
  file.write("RIFF....WAVEfmt ");
  file.write("data", 36);
  const fields = { 4: 36 + rate, 16: 16, 20: 0x10001, 24: rate, 28: rate, 32: 0x80001, 40: rate };
  for (const [offset, value] of Object.entries(fields)) file.writeUInt32LE(value, Number(offset));
  return file;
}

test("a forum has titles, votes and comments", async ({ owner, newPage }) => {
  const h = "ideas";
  await owner.publish(Kind.CreateChannel, { h, name: h, channel_type: "forum" });
  const bob = await owner.addMember("Bob");
  const e = await bob.publish(Kind.ForumPost, { h }, "Four-day week\nWho is in?");
  await bob.publish(Kind.ForumVote, { h, e }, "-", now() - 1);
  await bob.publish(Kind.ForumVote, { h, e }, "+");
  const page = await openAs(await newPage(), owner);
  const post = message(page, "Who is in?");
  await expect(post, "only Bob's latest vote counts").toContainText("Score 1");
  await button(post, "Vote up").click();
  await expect(post).toContainText("Score 2");
  await button(post, "Vote down").click();
  await expect(post).toContainText("Score 0");
  await button(post, "Vote down").click();
  await expect(post).toContainText("Score 1");

  await field(page, "Title").fill("Office dog");
  await page.keyboard.type("\nA small one.");
  await button(page, "Post").click();
  await expect(page.getByRole("heading", { name: "Office dog" })).toBeVisible();
  await link(post, "Four-day week").click();
  await say(page.getByRole("region", { name: "Thread" }), "I am");
  await expect(link(page, "1 reply")).toBeVisible();
  const written = await owner.post<Event[]>("/query", [
    { kinds: [Kind.Chat, Kind.ForumPost, Kind.ForumComment], authors: [owner.pubkey] },
  ]);
  expect(Object.fromEntries(written.map(({ kind, content }) => [kind, content]))).toEqual({
    [Kind.ForumPost]: "# Office dog\n\nA small one.",
    [Kind.ForumComment]: "I am",
  });
});

test("agents, diffs, recordings, the canvas and repositories are shown", async ({ owner, newPage }) => {
  await owner.publish(Kind.CreateChannel, { ...general, name: "general" });
  const bob = await owner.addMember("Bob");
  const page = await openAs(await newPage(), owner);

  await test.step("an agent has a badge, unless its attestation is forged", async () => {
    const agent = await owner.addMember("Scout");
    const forger = await owner.addMember("Forger");
    const auth = bob.attest(agent.pubkey);
    await forger.publish(Kind.Metadata, { auth }, JSON.stringify({ name: "Impostor" }), now() + 1);
    await agent.publish(Kind.Metadata, { auth }, JSON.stringify({ name: "Scout" }), now() + 1);
    await forger.publish(Kind.Chat, general, "trust me");
    await agent.publish(Kind.Chat, general, `ready, nostr:${npubEncode(bob.pubkey)}`);
    await expect(button(message(page, "ready, @Bob"), "Agent of Bob")).toHaveText("Agent");
    await expect(message(page, "Impostor")).toBeVisible();
    await expect(message(page, "Impostor")).not.toContainText("Agent");
    await button(page, "Scout").click();
    await expect(page.getByRole("dialog")).toContainText(/Agent · .*Owned byBob/);
    await page.keyboard.press("Escape");
    await owner.publish(Kind.RelayRemoveMember, { p: agent.pubkey });
    await page.goto(`${owner.origin}/#/admin/members`);
    await expect(page.getByRole("row", { name: "Scout" })).toContainText("Agent of Bob");
    await openScreen(page, "Agents");
    await page.getByLabel("Show everyone's agents").check();
    await expect(page.getByRole("row", { name: "Scout" })).toContainText("Bob");
    await link(page, "general").click();
  });

  await test.step("a diff", async () => {
    const tags = { ...general, repo: "https://example.com/shop", commit: "abcdef012345", file: "pay.go" };
    await bob.publish(
      Kind.MessageDiff,
      tags,
      "--- a/pay.go\n+++ b/pay.go\n@@ -1 +1,2 @@\n-old\n+new\n+```\n",
    );
    await expect(message(page, "abcdef0")).toContainText("+2−1");
    await expect(page.locator(".hljs-addition").last()).toHaveText("+```");
  });

  await test.step("audio and video play in place", async () => {
    const clip = await page.evaluate(async () => {
      const canvas = document.createElement("canvas");
      const recorder = new MediaRecorder(canvas.captureStream(), { mimeType: "video/webm;codecs=vp8" });
      const paint = setInterval(() => canvas.getContext("2d")?.fillRect(0, 0, 300 * Math.random(), 150), 20);
      const chunks: Blob[] = [];
      recorder.start(50);
      await new Promise((resolve) => {
        recorder.ondataavailable = ({ data }) => chunks.push(data) === 4 && recorder.stop();
        recorder.onstop = resolve;
      });
      clearInterval(paint);
      return [...new Uint8Array(await new Blob(chunks).arrayBuffer())];
    });
    await bob.publish(Kind.Chat, { ...general, imeta: await bob.upload("clip.webm", Buffer.from(clip)) });
    await bob.publish(Kind.Chat, { ...general, imeta: await bob.upload("memo.wav", silence()) });
    await page.getByRole("button", { name: "Play memo.wav" }).click();
    await expect(page.locator("audio")).toHaveJSProperty("duration", 1);
    await page.getByRole("button", { name: "Play clip.webm" }).click();
    await expect(page.locator("video")).toHaveJSProperty("videoWidth", 300);
  });

  await test.step("the canvas asks before it overwrites a newer version", async () => {
    await button(page, "Canvas").click();
    await button(page, "Edit canvas").click();
    await field(page, "Canvas").fill("# Our plan");
    await bob.publish(Kind.Canvas, general, "Notes from Bob");
    await expect(page.getByRole("main").getByRole("alert")).toContainText("Bob saved the version below");
    await page.reload();
    await expect(page.getByText("Notes from Bob")).toBeVisible();
    await button(page, "Save").click();
    await page.getByRole("radio", { name: "Your version" }).check();
    await button(page, "Save canvas").click();
    await expect(page.getByRole("heading", { name: "Our plan" })).toBeVisible();
  });

  await test.step("search finds the canvas, and opens it", async () => {
    await expect(async () => {
      await page.goto(`${owner.origin}/#/search/q=plan`);
      await page.reload();
      await expect(link(page, "Our plan")).toBeVisible({ timeout: 15_000 });
    }).toPass();
    await link(page, "Our plan").click();
    await expect(page.getByRole("heading", { name: "Our plan" })).toBeVisible();
  });

  await test.step("a save that loses a race is refused, and keeps its text", async () => {
    const slow = await newPage();
    await slow.routeWebSocket(/./, (socket) => {
      const server = socket.connectToServer();
      socket.onMessage(async (frame) => {
        const [label, event] = JSON.parse(String(frame));
        if (label === "EVENT" && event.content === "Too late")
          await owner.publish(Kind.Canvas, general, "Just in time", event.created_at);
        server.send(frame);
      });
    });
    await button(await openAs(slow, bob), "Canvas").click();
    await button(slow, "Edit canvas").click();
    await field(slow, "Canvas").fill("Too late");
    await button(slow, "Save").click();
    await expect(slow.getByRole("dialog")).toContainText("Just in time");
    await slow.keyboard.press("Escape");
    await expect(field(slow, "Canvas")).toHaveValue("Too late");
  });

  await test.step("a repository", async () => {
    await owner.publish(Kind.GitRepository, { d: "shop", "buzz-channel": "general" });
    await bob.publish(Kind.GitRepository, { d: "elsewhere" });
    await openScreen(page, "Repositories");
    await page.getByRole("main").getByRole("link").click();
    await expect(field(page, "Clone URL")).toHaveValue(`${owner.origin}/git/${owner.pubkey}/shop`);
  });
});

test("an attached patch or log opens in the app, and a screenshot is legible", async ({ owner, newPage }) => {
  await owner.publish(Kind.CreateChannel, { h: "general", name: "general" });
  const page = await openAs(await newPage(), owner);
  const buffer = Buffer.from("--- a/x\n+++ b/x\n@@ -1 +1 @@\n-old\n+new\n");
  await page.locator("input[type=file]").setInputFiles({ name: "fix.diff", mimeType: "text/plain", buffer });
  await expect(button(page, "Remove fix.diff")).toBeVisible();
  await button(page, "Send").click();
  await page.getByRole("button", { name: "View fix.diff" }).click();
  await expect(page.getByRole("dialog").locator(".hljs-addition")).toHaveText("+new");
  await page.keyboard.press("Escape");

  const imeta = await owner.upload("shot.png", await page.screenshot());
  await owner.publish(Kind.Chat, { h: "general", imeta }, "Look");
  await owner.publish(Kind.Chat, { h: "general", imeta: await owner.upload("app.log", "disk full") }, "Log");
  await expect(page.getByAltText("shot.png")).toHaveJSProperty("naturalWidth", 1360);
  expect((await button(page, "View shot.png").boundingBox())?.width).toBe(720);
  await page.getByRole("button", { name: "View app.log" }).click();
  await expect(page.getByRole("dialog").locator("code")).toHaveText("disk full");
});
