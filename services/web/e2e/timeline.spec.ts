// Which rows of a channel have a header, and which are merged.

import { expect } from "@playwright/test";
import { checkout, push } from "../demo/repository";
import { Kind } from "../src/relay/events";
import { check } from "./check";
import { button, message, openAs, test } from "./fixtures";

const h = "general";

test.beforeEach(async ({ owner }) => {
  await owner.publish(Kind.Metadata, {}, JSON.stringify({ name: "Maya" }));
  await owner.publish(Kind.CreateChannel, { h, name: h });
});

test("a message gets a header once the message above it has replies", async ({ owner, newPage }) => {
  const root = await owner.publish(Kind.Chat, { h }, "first");
  await owner.publish(Kind.Chat, { h }, "second");
  await owner.publish(Kind.Chat, { h }, "third");
  const page = await openAs(await newPage(), owner);
  await expect(message(page, "third")).toBeVisible();
  await expect(message(page, "second")).not.toContainText("Maya");

  await owner.publish(Kind.Chat, { h, e: [root, "", "reply"] }, "a reply");
  await expect(message(page, "second")).toContainText("Maya");
  await expect(message(page, "third")).not.toContainText("Maya");
});

test("a run of changes is one row, and a push is one sentence", async ({ owner, newPage }) => {
  const add = async (name: string) => {
    const member = await owner.addMember(name);
    await owner.publish(Kind.PutUser, { h, p: member.pubkey });
    return member;
  };
  await owner.publish(Kind.Chat, { h }, "Welcome");
  const sam = await add("Sam");
  await add("Bob");
  const page = await openAs(await newPage(), sam);
  const notices = page.getByRole("note");
  await expect(notices).toHaveText([/^Maya added you and Bob\./]);

  await test.step("a long run is folded, and unfolds to every change", async () => {
    await add("Cleo");
    const dan = await add("Dan");
    await owner.publish(Kind.RemoveUser, { h, p: dan.pubkey });
    await owner.publish(Kind.EditMetadata, { h, topic: "Launch" });
    await expect(notices).toContainText([/^Maya added Dan\. Maya removed Dan\. Maya set the topic/]);
    await expect(notices.locator(".topic")).toHaveCSS("border-top-style", "solid");
    await button(notices, "3 more changes").click();
    await expect(notices).toContainText([
      "Maya added you, Bob, Cleo and Dan. Maya removed Dan. Maya set the topic to “Launch”.",
    ]);
  });

  await test.step("a push names its branches together, under no header", async () => {
    await owner.publish(Kind.GitRepository, { d: "checkout", "buzz-channel": h });
    push(owner, `/git/${owner.pubkey}/checkout`, checkout, ["main", "fix/jitter"]);
    await expect(message(page, "checkout")).toHaveText(
      /^Maya created branches main and fix\/jitter in checkout\./,
    );
    await check(page, "notices", "created branches");
  });
});
