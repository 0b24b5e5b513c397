import { Group, Input } from "@mantine/core";
import { useLocalStorage } from "@mantine/hooks";
import {
  type EmojiData,
  EmojiPicker,
  type EmojiPickerListComponents,
  type SkinTone,
  useSkinTone,
} from "frimousse";
import { createContext, use, useEffect } from "react";
import { type CustomEmoji, useCustomEmoji } from "../state/customEmoji";
import { EmojiImage } from "../ui/emoji";
import type { PickerProps } from "./emoji";
import { gemoji } from "./emojiData";

const popular = "👍 ❤️ 🎉 😄 👀 🚀 ✅ 🙏 🔥 💯 🤔 😮 😢 👎 👋 ⏰ 🐛 🐝".split(" ");

const modifiers = { light: "🏻", "medium-light": "🏼", medium: "🏽", "medium-dark": "🏾", dark: "🏿" };

/** Matches an emoji of one person or body part. Groups need a tone each, or have none. */
const onePerson = /^(?![👪👯🤼])(\p{Emoji_Modifier_Base})\uFE0F?(\P{Emoji_Modifier_Base}*)$/u;

function skinsOf(emoji: string) {
  const [, base, rest] = emoji.match(onePerson) ?? [];
  const skins = Object.entries(modifiers).map(([tone, modifier]) => [tone, `${base}${modifier}${rest}`]);
  return base ? (Object.fromEntries(skins) as typeof modifiers) : undefined;
}

const categories = ["Popular", "Custom", ...new Set(gemoji.map(({ category }) => category))];

const data: EmojiData = {
  locale: "en",
  categories: categories.map((label, index) => ({ index, label })),
  skinTones: {
    light: "Light",
    "medium-light": "Medium-light",
    medium: "Medium",
    "medium-dark": "Medium-dark",
    dark: "Dark",
  },
  emojis: gemoji
    .toSorted((a, b) => popular.indexOf(a.emoji) - popular.indexOf(b.emoji))
    .map(({ emoji, description, names, tags, category }) => ({
      emoji,
      label: description,
      category: popular.includes(emoji) ? 0 : categories.indexOf(category),
      tags: [...names.map((name) => `:${name}:`), ...tags],
      skins: skinsOf(emoji),
      version: 0,
    })),
};

/** Without this, the library would download its data from a CDN. */
const withCustom = (custom: CustomEmoji[]): EmojiData => ({
  ...data,
  emojis: [
    ...data.emojis,
    ...custom.map(({ code, name }) => ({ emoji: code, label: name, category: 1, tags: [code], version: 0 })),
  ],
});

const Custom = createContext<CustomEmoji[]>([]);

function Picture({ emoji }: { emoji: string }) {
  const all = use(Custom);
  if (!emoji.startsWith(":")) return emoji;
  const custom = all.find(({ code }) => code === emoji);
  return custom && <EmojiImage {...custom} />;
}

/** The library counts rows and columns from 0, and ARIA from 1. */
const fromOne = (index?: number) => (index === undefined ? undefined : index + 1);

const components: Partial<EmojiPickerListComponents> = {
  Row: (props) => <div {...props} {...{ "aria-rowindex": fromOne(props["aria-rowindex"]) }} />,
  Emoji: ({ emoji, ...props }) => (
    <button type="button" {...props} {...{ "aria-colindex": fromOne(props["aria-colindex"]) }}>
      <Picture emoji={emoji.emoji} />
    </button>
  ),
};

function ToneButton({ onChange }: { onChange(tone: SkinTone): void }) {
  const [tone] = useSkinTone();
  useEffect(() => onChange(tone), [tone, onChange]);
  return <EmojiPicker.SkinToneSelector />;
}

export default function EmojiGrid({ standardOnly, onPick }: PickerProps) {
  const custom = useCustomEmoji(!standardOnly).data ?? [];
  const [tone, setTone] = useLocalStorage<SkinTone>({
    key: "skin-tone",
    defaultValue: "none",
    getInitialValueInEffect: false,
  });
  return (
    <EmojiPicker.Root
      columns={9}
      skinTone={tone}
      resolveEmojiData={() => withCustom(custom)}
      emojiVersion={custom.length} // only a new version makes the library read the data again
      onEmojiSelect={({ emoji }) => onPick(emoji)}
    >
      <Group gap={6} wrap="nowrap">
        <Input
          component={EmojiPicker.Search}
          flex={1}
          aria-label="Search emoji"
          placeholder="Search emoji"
          autoFocus
          data-autofocus
        />
        <ToneButton onChange={setTone} />
      </Group>
      <EmojiPicker.Viewport tabIndex={0}>
        <EmojiPicker.Empty>No emoji found</EmojiPicker.Empty>
        <Custom value={custom}>
          <EmojiPicker.List aria-label="Emoji" components={components} />
        </Custom>
      </EmojiPicker.Viewport>
    </EmojiPicker.Root>
  );
}
