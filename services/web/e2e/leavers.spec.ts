import { expect } from "@playwright/test";
import { Kind } from "../src/relay/events";
import { button, chooseFromMenu, link, openAdmin, openAs, submitDialog, test } from "./fixtures";

test("reactivating says what the person gets back, and asks first", async ({ owner, newPage }) => {
  const ben = await owner.addMember("Ben", "", "admin");
  const cy = await owner.addMember("Cy");
  await owner.publish(Kind.Ban, { p: ben.pubkey });
  await owner.publish(Kind.Ban, { p: cy.pubkey });
  await owner.publish(Kind.RelayRemoveMember, { p: cy.pubkey });
  const page = await openAs(await newPage(), owner);
  const view = (name: string) => page.getByRole("radiogroup").getByText(name).click();
  const dialog = page.getByRole("dialog");
  await openAdmin(page, "Members");
  await view("Deactivated");
  await expect(page.getByRole("row", { name: "Ben" })).toContainText("End on");

  await button(page, "Reactivate Ben").click();
  await expect(dialog).toContainText("their role (admin)");
  await submitDialog(page, "Reactivate");
  await button(page, "Reactivate Cy").click();
  await expect(dialog).toContainText("add them to other private channels again");
  await dialog.getByLabel("Role").selectOption("guest");
  await submitDialog(page, "Reactivate");
  await expect(page.getByText("Nobody is deactivated")).toBeVisible();

  await view("People");
  await expect(page.getByRole("row", { name: "Ben" })).toContainText("Admin");
  await expect(page.getByRole("row", { name: "Ben" })).not.toContainText("Deactivated");
  await expect(page.getByRole("row", { name: "Cy" })).toContainText("Guest");
});

test("a channel's owner sees a deactivated owner, and removes them", async ({ owner, newPage }) => {
  const ada = await owner.addMember("Ada");
  const ben = await owner.addMember("Ben");
  await ada.publish(Kind.CreateChannel, { h: "deal", name: "deal", visibility: "private" });
  await ada.publish(Kind.PutUser, { h: "deal", p: ben.pubkey, role: "owner" });
  await owner.publish(Kind.Ban, { p: ada.pubkey });
  const page = await openAs(await newPage(), ben);
  await link(page, "deal").click();
  await page.getByRole("button", { name: /1 member/ }).click();
  const seat = page.getByRole("dialog").getByRole("listitem").filter({ hasText: "Ada" });
  await expect(seat).toContainText("Deactivated");
  await chooseFromMenu(button(page, "Manage Ada"), "Remove from channel");
  await expect(seat).toBeHidden();
});

test("someone who is already banned can be offboarded", async ({ owner, newPage }) => {
  const ben = await owner.addMember("Ben");
  await owner.publish(Kind.Ban, { p: ben.pubkey });
  const page = await openAs(await newPage(), owner);
  await openAdmin(page, "Members");
  await page.getByRole("radiogroup").getByText("Deactivated").click();
  await button(page, "Offboard Ben").click();
  await submitDialog(page, "Offboard", { Reason: "Left the company" });
  await expect(page.getByRole("row", { name: "Ben" })).toContainText("Left the company");
});
