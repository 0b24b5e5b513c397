import type { Access, Settings, SettingsView } from "../relay/schema";
import { plural } from "../ui/format";

/** The contents of the fields that the user has edited. */
export type Edits = Partial<Record<keyof Settings, string | string[]>>;

/** Converts the content of a field to the type of the setting's current value. */
function parse(content: string | string[], current: unknown) {
  if (Array.isArray(content)) return content;
  if (typeof current === "number") return Number(content);
  return typeof current === "boolean" ? content === "true" : content.trim();
}

/** Returns the edits that the user may make and that differ from the current values. */
export function effectiveChange(current: SettingsView, edits: Edits): Settings {
  const change: Record<string, unknown> = {};
  for (const [name, content] of Object.entries(edits)) {
    const stored = current[name as keyof Settings] ?? "";
    const value = parse(content, stored);
    if (current.editable.includes(name) && String(value) !== String(stored)) change[name] = value;
  }
  return change;
}

const openness: Record<Access, number> = { closed: 0, open: 1, public: 2 };

/** Returns the dialog for a change that exposes or deletes data or cannot be undone, or else undefined. */
export function confirmationOf(current: Settings, change: Settings) {
  const risks = [...risksOf(current, change)];
  if (!risks[0]) return undefined;
  const { title, submit } =
    risks.length === 1 ? risks[0] : { title: "Save these changes?", submit: "Save all" };
  return { title, submit, warnings: risks.map(({ body }) => body) };
}

function* risksOf(current: Settings, { access, retention_days: days, legal_hold, downloads }: Settings) {
  if (legal_hold) {
    yield {
      title: "Place a legal hold?",
      body: "Only the relay's operator can end a legal hold. Until then, retention is paused and deleted text is kept.",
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
        (downloads ?? current.downloads) === "auto" &&
        "Anyone with a link will be able to download the files in those channels.",
      "Private channels and direct messages stay private.",
    ];
    yield {
      title: access === "public" ? "Make the community public?" : "Open the community?",
      body: sentences.filter(Boolean).join(" "),
      submit: access === "public" ? "Make public" : "Open community",
    };
  }
  if (days && days < (current.retention_days || Number.POSITIVE_INFINITY)) {
    yield {
      title: `Delete history after ${plural(days, "day")}?`,
      body: `Messages and files older than ${plural(days, "day")} will be deleted permanently, including pinned and direct messages. Deletion starts in 7 days and repeats daily. Channels that have their own period keep it.`,
      submit: "Shorten retention",
    };
  }
}
