import { expect } from "@playwright/test";
import { Kind } from "../src/relay/events";
import {
  abandonDialog,
  button,
  chooseFromMenu,
  composer,
  field,
  link,
  message,
  openAdmin,
  openAs,
  submitDialog,
  test,
} from "./fixtures";

test("a group's members follow it into a channel and are mentioned with it", async ({ owner, newPage }) => {
  const priya = await owner.addMember("Priya");
  await owner.publish(Kind.CreateChannel, { h: "studio", name: "studio", visibility: "private" });
  const page = await openAs(await newPage(), owner);
  const dialog = page.getByRole("dialog");

  await openAdmin(page, "Groups");
  await button(page, "New group").click();
  await submitDialog(page, "Create group", { Handle: "design", Name: "Product design" });
  await chooseFromMenu(button(page, "Manage @design"), "Members");
  await dialog.getByPlaceholder("Search by name").fill("Priya");
  await page.getByRole("option", { name: "Priya" }).click();
  await button(dialog, "Add to group").click();
  await expect(button(dialog, "Remove Priya")).toBeVisible();
  await page.keyboard.press("Escape");

  await button(page, "SCIM").click();
  await button(dialog, "Create token").click();
  await expect(field(dialog, "Token")).toHaveValue(/^apiary_/);
  await expect(button(dialog, "Revoke")).toBeVisible();
  await button(dialog, "Revoke").click();
  await expect(button(dialog, "Revoke")).toBeHidden();
  await abandonDialog(page);

  await link(page, "studio").click();
  await chooseFromMenu(button(page, "Channel menu"), "Linked groups");
  await button(dialog, "Link group").click();
  await expect(dialog.getByRole("group", { name: "@design" })).toContainText("1 member");
  await page.keyboard.press("Escape");
  await expect(message(page, "joined through the group @design")).toContainText("@Priya");

  await composer(page).fill("Ready for review, @des");
  await page.getByRole("option", { name: "@design" }).click();
  await composer(page).press("Enter");
  await expect(message(page, "Ready for review").locator("mark")).toHaveText("@design");

  const hers = await openAs(await newPage(), priya);
  await expect(message(hers, "Ready for review")).toHaveAttribute("data-mentioned", "true");
});
