import { Group, Text } from "@mantine/core";
import type { Gemoji } from "gemoji";
import { Hash, Megaphone, UsersRound } from "lucide-react";
import { type KeyboardEvent, type ReactNode, useId, useState } from "react";
import type { Channel } from "../state/channels";
import { type CustomEmoji, useCustomEmoji } from "../state/customEmoji";
import { EmojiImage } from "../ui/emoji";
import { reveal } from "../ui/layout";
import { endsInCode, type Reference } from "../ui/markup";
import { Person } from "../ui/people";
import { matchTargets, type Target, unfinishedIn } from "./completion";
import { searchEmoji, useEmoji } from "./emoji";

const maxSuggestions = 6;

/** Text such as :id or #12 is often meant as it is, so Enter completes it only after an arrow key. */
const ambiguous = /^(?::|[#＃]\p{N}*$)/u;

export interface Suggestion {
  text: string;
  reference?: Reference;
  view: ReactNode;
}

const Note = ({ children }: { children: ReactNode }) => (
  <Text size="xs" c="dimmed" ml="auto" truncate>
    {children}
  </Text>
);

function TargetView({ target, channel }: { target: Target; channel: Channel }) {
  const { person, name, source, group, handle, hint, member } = target;
  if (handle) {
    return (
      <>
        <UsersRound />
        <Text fw={550} truncate>
          {source}
        </Text>
        <Note>{hint === handle ? "Group" : hint}</Note>
      </>
    );
  }
  if (person) {
    const notes = [hint, channel.type !== "open" && !member && "Not in this conversation"];
    return (
      <>
        <Person pubkey={person} />
        <Note>{notes.filter(Boolean).join(" · ")}</Note>
      </>
    );
  }
  return (
    <>
      {group ? <Megaphone /> : <Hash />}
      <Text fw={550} truncate>
        {group ? source : name}
      </Text>
      {group && <Note>Notifies all members</Note>}
    </>
  );
}

function suggestTargets(targets: Target[], typed: string, channel: Channel): Suggestion[] {
  return matchTargets(targets, typed)
    .slice(0, maxSuggestions)
    .map((target) => ({
      text: target.source,
      reference: target,
      view: <TargetView target={target} channel={channel} />,
    }));
}

/** Custom emoji take up to half of the list, unless there are no others. */
function matchEmoji(standard: Gemoji[], custom: CustomEmoji[], typed: string): Suggestion[] {
  const others = searchEmoji(standard, typed).slice(0, maxSuggestions);
  const own = custom
    .filter(({ name }) => name.includes(typed.slice(1)))
    .sort((a, b) => Number(b.code.startsWith(typed)) - Number(a.code.startsWith(typed)))
    .slice(0, Math.max(maxSuggestions / 2, maxSuggestions - others.length));
  return [
    ...own.map((emoji) => ({
      text: emoji.code,
      view: (
        <Text truncate>
          <span aria-hidden>
            <EmojiImage {...emoji} />
          </span>{" "}
          {emoji.code}
        </Text>
      ),
    })),
    ...others.map(({ emoji, names }) => ({
      text: emoji,
      view: <Text truncate>{`${emoji} :${names[0]}:`}</Text>,
    })),
  ].slice(0, maxSuggestions);
}

interface Options {
  channel: Channel;
  targets: Target[];
  withCustomEmoji: boolean;
  /** The text before the caret. */
  head: string;
  /** Replaces the last length characters of head. */
  onPick(suggestion: Suggestion, length: number): void;
}

/** Completes @names, #channels and :emoji: at the caret. */
export function useSuggestions({ channel, targets, withCustomEmoji, head, onPick }: Options) {
  const id = useId();
  const [selection, setSelection] = useState({ head: "", index: 0 });
  const [dismissed, setDismissed] = useState<{ start: number; text: string }>();
  const unfinished = unfinishedIn(head);
  const start = head.length - unfinished.length;
  const isDismissed = dismissed?.start === start && unfinished.startsWith(dismissed.text);
  if (dismissed && !head.startsWith(dismissed.text, dismissed.start)) setDismissed(undefined);
  const typed = unfinished && !isDismissed && !endsInCode(head) ? unfinished : "";
  const emoji = useEmoji(typed.startsWith(":")).data;
  const custom = useCustomEmoji(withCustomEmoji && typed.startsWith(":")).data;
  const suggestions: Suggestion[] = emoji
    ? matchEmoji(emoji, custom ?? [], typed)
    : suggestTargets(targets, typed, channel);
  const initial = ambiguous.test(typed) ? -1 : 0;
  const selected = selection.head === head ? Math.min(selection.index, suggestions.length - 1) : initial;

  const pick = (suggestion: Suggestion) => {
    onPick(suggestion, typed.length);
    setDismissed({ start, text: `${suggestion.text} ` });
  };
  const move = (step: number) =>
    setSelection({ head, index: (Math.max(selected + step, -1) + suggestions.length) % suggestions.length });

  /** Reports whether the list consumed the key. */
  const handleKey = ({ key, shiftKey }: KeyboardEvent): boolean => {
    const suggestion = suggestions[Math.max(selected, 0)];
    if (!suggestion || shiftKey || (key === "Enter" && selected < 0)) return false;
    if (key === "ArrowDown") move(1);
    else if (key === "ArrowUp") move(-1);
    else if (key === "Enter" || key === "Tab") pick(suggestion);
    else if (key === "Escape") setDismissed({ start, text: typed });
    else return false;
    return true;
  };

  const list = suggestions.length > 0 && (
    <div className="card suggestions" role="listbox" aria-label="Suggestions">
      {suggestions.map((suggestion, index) => (
        <button
          key={suggestion.reference?.person ?? suggestion.reference?.channel ?? suggestion.text}
          id={id + index}
          type="button"
          role="option"
          ref={index === selected ? reveal : undefined}
          tabIndex={-1}
          aria-selected={index === selected}
          onMouseDown={(event) => event.preventDefault()} // keeps the focus in the text
          onClick={() => pick(suggestion)}
        >
          <Group gap="xs" wrap="nowrap">
            {suggestion.view}
          </Group>
        </button>
      ))}
    </div>
  );
  return { list, activeId: list && selected >= 0 ? id + selected : undefined, handleKey };
}
