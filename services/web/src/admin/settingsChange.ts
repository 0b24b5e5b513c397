import type { Access, Settings, SettingsView } from "../relay/schema";
import { plural } from "../ui/format";

/** Returns the values that the user may change and that differ from the current ones. */
export const effectiveChange = (current: SettingsView, values: Settings): Settings =>
  Object.fromEntries(
    Object.entries(values).filter(
      ([name, value]) => current.editable.includes(name) && value !== current[name as keyof Settings],
    ),
  );

const openness: Record<Access, number> = { closed: 0, open: 1, public: 2 };

/** Returns the dialog for a change that exposes or deletes data or cannot be undone, or else undefined. */
export function confirmationOf(current: Settings, { access, retention_days: days, legal_hold }: Settings) {
  if (legal_hold) {
    return {
      title: "Place a legal hold?",
      body: "Only the relay's operator can end it. Until then, retention is paused and deleted text is kept.",
      submit: "Place hold",
    };
  }
  if (access && openness[access] > openness[current.access ?? "closed"]) {
    const sentences = [
      access === "public" &&
        "Anyone will be able to read all open channels and their history without signing in.",
      current.access === "closed" &&
        "Anyone will be able to sign in without an invite, see people's profiles, and read and post in open channels, including their history.",
      current.access === "closed" &&
        current.downloads === "auto" &&
        "Anyone with a link will be able to download the files in those channels.",
      "Private channels and direct messages stay private.",
    ];
    return {
      title: access === "public" ? "Make the community public?" : "Open the community?",
      body: sentences.filter(Boolean).join(" "),
      submit: access === "public" ? "Make public" : "Open community",
    };
  }
  if (days && days < (current.retention_days || Number.POSITIVE_INFINITY)) {
    return {
      title: `Delete history after ${plural(days, "day")}?`,
      body: `Messages and files older than ${plural(days, "day")} will be deleted permanently, including pinned and direct messages. Deletion starts in one hour and repeats daily. Channels that have their own period keep it.`,
      submit: "Shorten retention",
    };
  }
}
