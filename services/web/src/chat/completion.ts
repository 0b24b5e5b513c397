// Decides what the text before the caret can be completed to.

import { joinsSign } from "../state/words";
import { Match, matchName } from "../ui/match";
import type { Reference } from "../ui/references";

/** Something that the user can refer to. A reference without a target is an ambiguous name. */
export interface Target extends Reference {
  name: string;
  group?: string;
  /** The handle of a group of people. */
  handle?: string;
  /** Tells people with the same name apart, or describes a group of people. */
  hint?: string;
  /** Whether the person is in the channel. */
  member?: boolean;
}

/** A name can have spaces. */
const mention = String.raw`[@＠](?:[^\s@＠][^\n@＠#＃:]{0,40}(?<!\s)|[^\s@＠]?)`;
const channelLink = String.raw`[#＃][^\s#＃]{0,80}`;
const emojiCode = ":[a-z+-][a-z0-9_+-]{1,39}";
/** After ASCII punctuation other than a parenthesis, a sign is usually part of a URL or of code. */
const trigger = new RegExp(
  `(?=[@＠#＃:])(?<![!-')-~]|${joinsSign})(?:${mention}|${channelLink}|${emojiCode})$`,
  "u",
);

/** Returns the unfinished mention, channel name or emoji code at the end of head, or "". */
export const unfinishedIn = (head: string) => head.match(trigger)?.[0] ?? "";

/**
 * Returns the targets that an unfinished mention or channel name can become, the likeliest first. A
 * match inside a word does not count, because Enter would then complete text that is already whole.
 */
export function matchTargets(targets: Target[], typed: string): Target[] {
  const sign = typed.charAt(0).normalize("NFKC");
  const isBound = ({ person, channel, group, handle }: Target) => person || channel || group || handle;
  const matches = ({ name, source }: Target) =>
    matchName(name, typed) <= Match.WordStart || matchName(source.slice(1), typed) <= Match.Start;
  // Groups come last, so that a hasty Enter does not notify everyone.
  const rank = ({ name, member, group, handle }: Target) => {
    if (matchName(name, typed) === Match.Whole) return 0;
    if (group || handle) return 3;
    return member ? 1 : 2;
  };
  return targets
    .filter((target) => target.source[0] === sign && isBound(target) && matches(target))
    .sort((a, b) => rank(a) - rank(b) || a.source.localeCompare(b.source));
}

/** Returns the slash command with which text starts, such as "/remind", or "". A longer path is none. */
export const commandIn = (text: string) =>
  text.trim().match(/^[/／]\p{L}[\p{L}\p{N}_-]{0,31}(?=\s|$)/u)?.[0] ?? "";
