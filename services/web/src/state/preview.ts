import { t } from "../i18n";
import { type Event, Kind, parseObject } from "../relay/events";
import { linkedId, quotedId, withoutCardLinks } from "./quotes";

/** Removes the commonest Markdown. Single markers stay, because they are as often part of a path or name. */
export const withoutMarkup = (text: string) =>
  text
    .replace(/!?\[([^\]\n]{0,200})\]\(https?:[^)\s]{1,2000}\)/g, "$1")
    .replace(/\*\*(\S[^*\n]{0,500})\*\*|~~(\S[^~\n]{0,500})~~|`([^`\n]{1,500})`/g, "$1$2$3")
    .replace(/^```\w*$/gm, "");

/**
 * Returns a row as the plain text of a notification. The relay does the same for push. The text says nothing
 * about the messages on the row's cards.
 */
export function previewOf(row: Event): string {
  if (row.kind === Kind.HuddleStarted) return t("Started a huddle");
  if (row.kind === Kind.ApprovalRequested)
    return t("Approval needed: {message}", { message: String(parseObject(row.content).message) });
  const text = withoutCardLinks(row.content, row);
  if (!text && (row.content || quotedId(row))) return t("Shared a message");
  return withoutMarkup(text)
    .replace(/https?:\/\/[\w.:/#%-]*\w/g, (address) => (linkedId(address) ? t("linked message") : address))
    .trim();
}
