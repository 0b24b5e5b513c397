import type { Gemoji } from "gemoji";
import useSWRImmutable from "swr/immutable";
import { loadEmojiData } from "../state/customEmoji";

export interface PickerProps {
  /** Omits the community's custom emoji. */
  standardOnly?: boolean;
  /** Receives an emoji, or the code of a custom one. */
  onPick(emoji: string): void;
}

/** Loads the emoji and their GitHub short codes, unless enabled is false. */
export const useEmoji = (enabled = true) =>
  useSWRImmutable(enabled && "emoji", async () => (await loadEmojiData()).gemoji);

export const emojiNamed = (all: Gemoji[] | undefined, name: string) =>
  all?.find(({ names }) => names.includes(name))?.emoji;

/** Returns the emoji that match a query: exact codes first, then prefixes, then any other match. */
export function searchEmoji(all: Gemoji[], query: string): Gemoji[] {
  const code = query.trim().toLowerCase().replaceAll(":", "").replaceAll(" ", "_");
  const words = code.replaceAll("_", " ");
  const matches = [
    ...all.filter(({ names }) => names.includes(code)),
    ...all.filter(({ names }) => names.some((name) => name.startsWith(code))),
    ...all.filter(({ names, tags, description }) =>
      [...names, ...tags, description].some((text) =>
        text.toLowerCase().replaceAll("_", " ").includes(words),
      ),
    ),
  ];
  return [...new Set(matches)];
}
