import { expect, type Page } from "@playwright/test";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import { button, composer, link, longPress, message, openAs, phone, say, test } from "./fixtures";

const general = { h: "general" };

test.beforeEach(({ owner }) => owner.publish(Kind.CreateChannel, { ...general, name: "general" }));

/** Returns a JPEG of about 1 MB, with noise so that it compresses like a photo. */
async function photo(page: Page, hue: number): Promise<Buffer> {
  const url = await page.evaluate((hue) => {
    const canvas = Object.assign(document.createElement("canvas"), { width: 1200, height: 900 });
    const context = canvas.getContext("2d") as CanvasRenderingContext2D;
    const image = context.createImageData(1200, 900);
    for (let i = 0; i < image.data.length; i++)
      image.data[i] = i % 4 === 3 ? 255 : Math.random() * 90 + (i % 4 === hue ? 160 : i / 40_000);
    context.putImageData(image, 0, 0);
    return canvas.toDataURL("image/jpeg", 0.97);
  }, hue);
  return Buffer.from(url.slice(url.indexOf(",") + 1), "base64");
}

test("a phone acts by long press, loads thumbnails and shows uploads @tour", async ({ owner, newPage }) => {
  const bob = await owner.addMember("Bob");
  await bob.publish(Kind.Chat, general, "Lunch at noon?");
  const page = await openAs(await newPage(phone), owner);
  const lunch = message(page, "Lunch");

  await test.step("a tap presses nothing", async () => {
    await lunch.locator(".markdown").tap(); // makes the row current, which creates its toolbar
    const { x = 0, y = 0 } = (await lunch.getByLabel("React with 👀").boundingBox()) ?? {};
    await page.touchscreen.tap(x + 14, y + 20);
    await expect(lunch.locator(".message-actions")).toHaveCSS("pointer-events", "none");
  });

  await test.step("a long press opens the sheet, which has Pin and Delete on its second level", async () => {
    const sheet = await longPress(lunch);
    await check(page, "sheet", "Copy text");
    await expect(sheet.getByRole("button", { name: /Pin|Delete/ })).toHaveCount(0);
    await button(sheet, "React with 👍").tap();
    await expect(lunch.locator(".reaction")).toHaveText(["👍 1"]);
    await button(await longPress(lunch), "More actions").tap();
    await expect(button(sheet, "Pin")).toBeVisible();
    await button(sheet, "Delete").tap();
    await button(page.getByRole("dialog", { name: "Delete this message?" }), "Delete").tap();
    await expect(lunch).toBeHidden();
  });

  await test.step("four previews download under 500 KB, and the viewer loads the originals", async () => {
    const tags = [["h", "general"]];
    for (let i = 0; i < 4; i++) {
      const data = await photo(page, i);
      expect(data.length).toBeGreaterThan(500_000);
      tags.push(["imeta", ...(await bob.upload(`${i}.jpg`, data))]);
    }
    const sizes: number[] = [];
    page.on("response", (response) => {
      if (/^http.*\/[0-9a-f]{64}/.test(response.url()))
        sizes.push(Number(response.headers()["content-length"]));
    });
    await bob.post("/events", bob.sign(Kind.Chat, tags, "Photos"));
    await expect(page.locator(".image-preview img")).toHaveCount(4);
    expect(sizes).toHaveLength(4);
    const bytes = sizes.reduce((sum, size) => sum + size);
    console.log(`four previews: ${bytes} bytes`);
    expect(bytes).toBeLessThan(500_000);

    await button(page, "View 3.jpg").tap();
    const viewer = page.getByRole("dialog");
    await button(viewer, "Previous image").tap();
    await expect(viewer.getByAltText("2.jpg")).toHaveJSProperty("naturalWidth", 1200);
    await check(page, "viewer", "3 of 4");
    await button(viewer, "Zoom in").tap();
    await expect(viewer.getByAltText("2.jpg")).toHaveJSProperty("width", 1200);
    const [download] = await Promise.all([page.waitForEvent("download"), button(viewer, "Download").tap()]);
    expect(download.suggestedFilename()).toBe("2.jpg");
    await button(viewer, "Close").tap();
  });

  await test.step("an upload can be canceled, and a message waits for its files", async () => {
    let release = () => {};
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    await page.route(/\/media\?/, (route) => released.then(() => route.continue()));
    const file = (name: string) => ({ name, mimeType: "text/plain", buffer: Buffer.from(name) });
    await page.locator("input[type=file]").setInputFiles([file("wrong.txt"), file("notes.txt")]);
    await composer(page).fill("Minutes");
    await button(page, "Cancel the upload of wrong.txt").tap();
    await expect(page.getByRole("progressbar", { name: "Uploading notes.txt" })).toBeAttached();
    expect((await composer(page).boundingBox())?.width, "the files leave room to type").toBeGreaterThan(200);
    await button(page, "Send").tap();
    await check(page, "upload", "when its files are uploaded");
    release();
    await expect(message(page, "Minutes").locator(".file")).toHaveText([/notes\.txt/]);
  });
});

test("the message box is one line, and its formatting opens on demand @tour", async ({ owner, newPage }) => {
  await owner.publish(Kind.EditMetadata, { ...general, name: "customer-escalations-in-europe-and-asia" });
  const page = await openAs(await newPage(phone), owner);
  await expect(button(page, "Attach files")).toBeVisible();
  await expect(button(page, "Bold")).toBeHidden();
  expect((await page.locator(".composer").boundingBox())?.height).toBeLessThan(56);

  await composer(page).fill("loud");
  await composer(page).selectText();
  await button(page, "Formatting").tap();
  await expect(composer(page)).toBeFocused();
  await button(page, "Bold").tap();
  await button(page, "Send").tap();
  await expect(message(page, "loud").locator("strong")).toBeVisible();
  await check(page, "formatting", "loud");
});

test("recent history and names need no request, until access ends", async ({ owner, newPage }) => {
  const secret = { h: "secret" };
  const sam = await owner.addMember("Sam");
  await owner.publish(Kind.Metadata, {}, JSON.stringify({ name: "Maya" }));
  await owner.publish(Kind.CreateChannel, { ...secret, name: "secret", private: [] });
  await owner.publish(Kind.PutUser, { ...secret, p: sam.pubkey });
  await sam.publish(Kind.JoinRequest, general);
  const doomed = await owner.publish(Kind.Chat, general, "doomed");
  const e = await owner.publish(Kind.Chat, general, "draft");
  await owner.publish(Kind.Chat, secret, "the plan");
  const page = await newPage();
  const read = new Promise<void>((resolve) => {
    page.on("response", (response) => response.url().endsWith("/api/read") && resolve());
    page.on("websocket", (socket) =>
      socket.on("framereceived", ({ payload }) => String(payload).startsWith('["READ"') && resolve()),
    );
  });
  await openAs(page, sam);
  await read;
  const texts = page.locator("article .markdown");
  const saved = () => page.evaluate(() => localStorage.getItem("profiles"));

  await test.step("a reload shows names before the relay answers", async () => {
    await expect.poll(saved).toContain("Maya");
    await page.route("**/api/names", () => {}); // never answered
    await page.reload();
    await expect(message(page, "doomed")).toContainText("Maya");
  });

  await test.step("a channel stays up to date while it is off screen", async () => {
    await link(page, "secret").click();
    await expect(texts).toHaveText(["the plan"]);
    await page.route("**/api/history", (route) => route.abort());
    await owner.publish(Kind.Deletion, { e: doomed });
    await owner.publish(Kind.MessageEdit, { ...general, e }, "final");
    await owner.publish(Kind.Chat, general, "meanwhile");
    await link(page, "general 1 unread").click();
    await expect(texts).toHaveText(["final", "meanwhile"]);
    await expect(link(page, "general 1 unread")).toBeHidden();
    await say(page, "seen");
    await expect(texts).toHaveText(["final", "meanwhile", "seen"]);
  });

  await test.step("losing a channel discards its messages", async () => {
    await owner.publish(Kind.RemoveUser, { ...secret, p: sam.pubkey });
    await expect(link(page, "secret")).toBeHidden();
    await owner.publish(Kind.PutUser, { ...secret, p: sam.pubkey });
    await link(page, "secret").click();
    await expect(button(page, "Try again")).toBeVisible();
    await expect(texts).toHaveCount(0);
  });

  await test.step("losing the community erases the names", async () => {
    await owner.publish(Kind.Ban, { p: sam.pubkey });
    await expect.poll(saved).toBeNull();
  });
});
