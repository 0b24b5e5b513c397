import { expect } from "@playwright/test";
import { type Event, Kind } from "../src/relay/events";
import { button, chooseFromMenu, field, openAs, test } from "./fixtures";

test("a member deletes their account if the community allows it", async ({ owner, newPage }) => {
  const sam = await owner.addMember("Sam Okafor");
  const profiles = () => owner.post<Event[]>("/query", [{ kinds: [Kind.Metadata], authors: [sam.pubkey] }]);
  const page = await openAs(await newPage(), sam);
  const dialog = page.getByRole("dialog");
  await chooseFromMenu(page.getByTitle("Account"), "Delete account");
  await expect(dialog).toContainText("This community keeps its records.");

  await owner.patch("/api/settings", { forbid_vanishing: false });
  await page.reload();
  await chooseFromMenu(page.getByTitle("Account"), "Delete account");
  await field(dialog, 'Type "delete" to confirm').fill("no");
  await button(dialog, "Delete account").click();
  await expect(dialog.getByRole("alert")).toContainText("to confirm");
  expect(await profiles()).toHaveLength(1);

  await field(dialog, 'Type "delete" to confirm').fill("delete");
  await button(dialog, "Delete account").click();
  await expect(page.getByTitle("Account")).toBeHidden();
  expect(await profiles()).toEqual([]);
});
