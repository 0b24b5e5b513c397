import { Group } from "@mantine/core";
import { SmilePlus } from "lucide-react";
import { type Event, Kind, tagValue } from "../relay/events";
import { me } from "../relay/session";
import { publish } from "../relay/socket";
import { useProfiles } from "../state/people";
import { showError } from "../ui/actions";
import { EmojiButton } from "./EmojiButton";

interface ReactionProps {
  message: Event;
  reactions: Event[];
}

/** NIP-25 writes a like as "+" or "", and a dislike as "-". */
const emojiOf = ({ content }: Event) => content.replace(/^\+?$/, "👍").replace(/^-$/, "👎");

function toggle({ message, reactions }: ReactionProps, emoji: string) {
  const channel = ["h", tagValue(message, "h")];
  const mine = reactions.find((reaction) => reaction.pubkey === me() && emojiOf(reaction) === emoji);
  if (mine) publish(Kind.Deletion, [channel, ["e", mine.id]]).catch(showError);
  else publish(Kind.Reaction, [channel, ["e", message.id]], emoji).catch(showError);
}

export function Reactions(props: ReactionProps) {
  if (props.reactions.length === 0) return null;
  return (
    <Group gap={4} mt={6}>
      {[...Map.groupBy(props.reactions, emojiOf)].map(([emoji, events]) => (
        <Chip
          key={emoji}
          emoji={emoji}
          pubkeys={events.map(({ pubkey }) => pubkey)}
          onClick={() => toggle(props, emoji)}
        />
      ))}
    </Group>
  );
}

function Chip({ emoji, pubkeys, onClick }: { emoji: string; pubkeys: string[]; onClick(): void }) {
  const names = useProfiles(pubkeys).map(({ name }) => name);
  return (
    <button
      type="button"
      className="reaction"
      title={names.join(", ")}
      aria-pressed={pubkeys.includes(me())}
      onClick={onClick}
    >
      {emoji} {pubkeys.length}
    </button>
  );
}

export const ReactionPicker = (props: ReactionProps) => (
  <EmojiButton icon={SmilePlus} label="Add reaction" onPick={(emoji) => toggle(props, emoji)} />
);
