import { expect } from "@playwright/test";
import { Kind } from "../src/relay/events";
import { button, composer, field, message, openAs, say, test } from "./fixtures";

test("people and channels beyond the first page are found", async ({ owner, newPage }) => {
  const create = (h: string) => owner.publish(Kind.CreateChannel, { h, name: h });
  await create("general");
  // More than a page of each sorts before the ones that are searched for.
  for (let i = 0; i < 101; i++) {
    const member = await owner.addMember(`Abe ${i}`);
    await member.publish(Kind.CreateChannel, { h: `a${i}`, name: `a${i}` });
  }
  const zoe = await owner.addMember("Zoe Quist");
  await zoe.publish(Kind.CreateChannel, { h: "zoo", name: "zoo" });
  await zoe.publish(Kind.CreateChannel, { h: "team", name: "zürich-équipe-produit" });
  await zoe.publish(Kind.CreateChannel, { h: "notes", name: "platform-release-notes" });

  const page = await newPage();
  const requests: Record<string, unknown>[] = [];
  page.on("websocket", (socket) =>
    socket.on("framesent", ({ payload }) => {
      const [label, , ...filters] = JSON.parse(String(payload));
      if (label === "REQ") requests.push(...filters);
    }),
  );
  await openAs(page, owner);
  await expect(button(page, "1 member")).toBeVisible();

  await test.step("in the pickers", async () => {
    await composer(page).pressSequentially("@qui");
    await expect(page.getByRole("option")).toHaveText(["Zoe Quist"]);
    await composer(page).fill("");
    await composer(page).pressSequentially("#zo");
    await expect(page.getByRole("option")).toHaveText(["zoo"]);
    for (const [text, name] of Object.entries({
      "@quist zo": "Zoe Quist",
      "#notes-rel": "platform-release-notes",
      "#equipe zur": "zürich-équipe-produit",
    })) {
      await composer(page).fill(text);
      await expect(page.getByRole("option")).toHaveText([name]);
    }
  });

  await test.step("in typed text", async () => {
    await say(page, "Ask @Zoe Quist in #zoo today");
    await expect(message(page, "today").getByRole("link", { name: "#zoo" })).toBeVisible();
    await expect
      .poll(() => owner.post("/query", [{ kinds: [Kind.Chat], "#p": [zoe.pubkey] }]))
      .toHaveLength(1);
  });

  await test.step("in the switcher", async () => {
    await page.keyboard.press("Control+k");
    await page.getByRole("combobox", { name: "Channel or person" }).fill("zo");
    await expect(page.getByRole("option")).toHaveText([/zoo/, /Zoe Quist/]);
    for (const [text, name] of Object.entries({
      "notes release": /platform-release-notes/,
      "quist zoë": /Zoe Quist/,
      "ab 99": /Abe 99/,
      "equipe zurich": /zürich-équipe-produit/,
    })) {
      await page.getByRole("combobox", { name: "Channel or person" }).fill(text);
      await expect(page.getByRole("option")).toHaveText([name]);
    }
    await page.keyboard.press("Escape");
  });

  await test.step("the member count follows a join", async () => {
    await zoe.publish(Kind.JoinRequest, { h: "general" });
    await expect(button(page, "2 members")).toBeVisible();
  });

  await test.step("among the community's members", async () => {
    await page.goto(`${owner.origin}/#/admin/members`);
    await expect(page.getByText("103 members")).toBeVisible();
    await button(page, "Show more").click();
    await expect(page.getByRole("row", { name: /Zoe Quist/ })).toBeVisible();
    await field(page, "Filter by name").fill("quist z");
    await expect(page.getByRole("row")).toHaveCount(2);
    const other = await openAs(await newPage(), zoe);
    await expect(page.getByRole("row", { name: /Online/ })).toBeVisible();
    await other.close();
    await expect(page.getByRole("row", { name: /Online/ })).toBeHidden();
  });

  const asksFor = (kind: number) => requests.filter(({ kinds }) => (kinds as number[])?.includes(kind));
  await test.step("a hidden tab asks who is online only when it is shown", async () => {
    const setVisibility = (value: string) =>
      page.evaluate((value) => {
        Object.defineProperty(document, "visibilityState", { value, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"));
      }, value);
    const lookups = () => asksFor(Kind.Presence).filter(({ limit }) => limit !== 0).length;
    const before = lookups();
    await setVisibility("hidden");
    await page.context().setOffline(true);
    await expect(page.getByText("Reconnecting")).toBeVisible();
    await openAs(await newPage(), zoe);
    await page.context().setOffline(false);
    await expect(page.getByText(/Reconnecting|Catching up/)).toBeHidden();
    expect(lookups()).toBe(before);
    await setVisibility("visible");
    await expect(page.getByRole("row", { name: /Online/ })).toBeVisible();
    expect(lookups()).toBe(before + 1);
  });

  expect([...asksFor(13534), ...asksFor(39002)]).toEqual([]);
  for (const filter of asksFor(Kind.Presence))
    expect(((filter.authors ?? filter["#p"]) as string[]).length).toBeLessThanOrEqual(50);
});

test("the member count follows a removal from the community", async ({ owner, newPage }) => {
  await owner.publish(Kind.CreateChannel, { h: "general", name: "general" });
  const zoe = await owner.addMember("Zoe Quist");
  const page = await openAs(await newPage(), owner);
  await say(page, "Welcome");
  await expect(message(page, "Welcome")).toBeVisible();
  await zoe.publish(Kind.JoinRequest, { h: "general" });
  await expect(button(page, "2 members")).toBeVisible();
  await owner.publish(Kind.RelayRemoveMember, { p: zoe.pubkey });
  await expect(button(page, "1 member")).toBeVisible();
});
