import { type Event, Kind, parseObject } from "../relay/events";
import { withoutQuoteLink } from "../state/quotes";

/** Removes the commonest Markdown. Single markers stay, because they are as often part of a path or name. */
export const withoutMarkup = (text: string) =>
  text
    .replace(/!?\[([^\]\n]{0,200})\]\(https?:[^)\s]{1,2000}\)/g, "$1")
    .replace(/\*\*(\S[^*\n]{0,500})\*\*|~~(\S[^~\n]{0,500})~~|`([^`\n]{1,500})`/g, "$1$2$3")
    .replace(/^```\w*$/gm, "");

/** Returns a row as the plain text of a notification. The relay does the same for push. */
export function previewOf(row: Event): string {
  if (row.kind === Kind.HuddleStarted) return "Started a huddle";
  const text =
    row.kind === Kind.ApprovalRequested
      ? `Approval needed: ${parseObject(row.content).message}`
      : withoutQuoteLink(row.content, row);
  return withoutMarkup(text).trim();
}
