import { Text, TextInput } from "@mantine/core";
import { type KeyboardEvent, useRef, useState } from "react";
import { Async } from "../ui/states";
import { searchEmoji, useEmoji } from "./emoji";

const columns = 9;
const maxResults = 20 * columns;

const popular = "👍 ❤️ 🎉 😄 👀 🚀 ✅ 🙏 🔥 💯 🤔 😮 😢 👎 👋 ⏰ 🐛 🐝".split(" ");

/** The icon of each category. All names but the first are Unicode's. */
const categories = {
  Popular: "⭐",
  "Smileys & Emotion": "😀",
  "People & Body": "👋",
  "Animals & Nature": "🐝",
  "Food & Drink": "🍎",
  "Travel & Places": "🚗",
  Activities: "⚽",
  Objects: "💡",
  Symbols: "🔣",
  Flags: "🏁",
};

const steps: Record<string, number> = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -columns, ArrowDown: columns };

export function EmojiPicker({ onPick }: { onPick(emoji: string): void }) {
  const result = useEmoji();
  const grid = useRef<HTMLDivElement>(null);
  const [query, setQuery] = useState("");
  const [category, setCategory] = useState("Popular");
  const all = result.data ?? [];
  const inCategory =
    category === "Popular"
      ? popular.flatMap((emoji) => all.find((entry) => entry.emoji === emoji) ?? [])
      : all.filter((entry) => entry.category === category);
  const shown = query ? searchEmoji(all, query).slice(0, maxResults) : inCategory;

  const focus = (index: number) => grid.current?.querySelectorAll("button")[index]?.focus();
  const handleSearchKey = (event: KeyboardEvent) => {
    if (event.key === "ArrowDown") focus(0);
    else if (event.key === "Enter" && shown[0]) onPick(shown[0].emoji);
    else return;
    event.preventDefault();
  };
  const move = (event: KeyboardEvent, index: number) => {
    const step = steps[event.key];
    if (!step) return;
    event.preventDefault();
    focus(index + step);
  };
  const choose = (name: string) => {
    setQuery("");
    setCategory(name);
  };
  return (
    <div className="emoji-picker">
      <TextInput
        aria-label="Search emoji"
        placeholder="Search emoji"
        data-autofocus
        value={query}
        onChange={(event) => setQuery(event.target.value)}
        onKeyDown={handleSearchKey}
      />
      <div className="emoji-categories">
        {Object.entries(categories).map(([name, icon]) => (
          <button
            key={name}
            type="button"
            title={name}
            aria-label={name}
            aria-pressed={!query && name === category}
            onClick={() => choose(name)}
          >
            {icon}
          </button>
        ))}
      </div>
      <Text size="xs" c="dimmed" fw={600}>
        {!query ? category : shown.length > 0 ? "Results" : "No emoji found"}
      </Text>
      <div key={query || category} className="emoji-list">
        <Async result={result}>
          {() => (
            <div ref={grid} className="emoji-grid">
              {shown.map(({ emoji, names, description }, index) => (
                <button
                  key={emoji}
                  type="button"
                  title={`:${names[0]}:`}
                  aria-label={description}
                  tabIndex={index === 0 ? 0 : -1}
                  onKeyDown={(event) => move(event, index)}
                  onClick={() => onPick(emoji)}
                >
                  {emoji}
                </button>
              ))}
            </div>
          )}
        </Async>
      </div>
    </div>
  );
}
