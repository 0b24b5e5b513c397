import { Stack, Text, TextInput } from "@mantine/core";
import { modals } from "@mantine/modals";
import { Search } from "lucide-react";
import { type KeyboardEvent, type ReactNode, useId, useState } from "react";
import { navigate } from "wouter/use-hash-location";
import { ChannelIcon } from "../chat/ChannelLabel";
import { openConversationWith } from "../chat/channelDialogs";
import { attentionIn, useAttentionScopes } from "../state/attention";
import { type Channel, channelPath, useChannelSearch, useChannels } from "../state/channels";
import { markedName, profileOf, useDirectory, useIsGuest, useProfiles } from "../state/people";
import { showError } from "../ui/actions";
import { reveal } from "../ui/layout";
import { matchNames } from "../ui/match";
import { Avatar, StandingBadge } from "../ui/people";

const maxOptions = 8;

/** A channel, or a person without a conversation, whose id is their key. */
export interface Recipient {
  id: string;
  person?: string;
}

interface Option extends Recipient {
  name: string;
  icon: ReactNode;
  archived?: boolean;
  note?: string;
  go(): unknown;
}

function channelOption(channel: Channel): Option {
  const membership = channel.joined ? undefined : "Not joined";
  const peers = channel.peers.map(profileOf);
  return {
    id: channel.id,
    name: peers.length > 1 ? peers.map(markedName).join(", ") : (peers[0]?.name ?? channel.name),
    icon: <ChannelIcon channel={channel} />,
    person: channel.peers.length === 1 ? channel.peers[0] : undefined,
    archived: channel.archived,
    note: channel.archived ? "Archived" : membership,
    go: () => navigate(channelPath(channel.id)),
  };
}

/** Returns the places to go, in the order that breaks ties between equally good matches. */
function useOptions(query: string): Option[] {
  const joined = useChannels().data ?? [];
  const all = useChannelSearch(query).data ?? joined;
  const people = useDirectory(true, query);
  useProfiles(joined.flatMap(({ peers }) => peers)); // conversations are named after them
  const isGuest = useIsGuest();
  // The order must not change while the dialog is open, so later messages are ignored.
  const [urgent] = useState(useAttentionScopes((scopes) => scopes.filter((scope) => attentionIn(scope) > 0)));
  const rank = ({ id, archived, joined }: Channel) =>
    2 * Number(archived) + Number(!joined) - Number(urgent.some(({ channel }) => channel === id));
  const known = new Set(joined.flatMap(({ peers }) => (peers.length === 1 ? peers : [])));
  const strangers = isGuest ? [] : people.filter(({ pubkey }) => !known.has(pubkey));
  return [
    ...all.toSorted((a, b) => rank(a) - rank(b)).map(channelOption),
    ...strangers.map(({ pubkey, name, about }) => ({
      id: pubkey,
      name,
      icon: <Avatar pubkey={pubkey} size={20} presence />,
      person: pubkey,
      note: about,
      go: () => openConversationWith(pubkey).catch(showError),
    })),
  ];
}

/** Finds a channel, conversation or person by name, and goes there. With onChoose, it finds a recipient. */
export function Switcher({ onChoose }: { onChoose?(recipient: Recipient): void }) {
  const listId = useId();
  const [query, setQuery] = useState("");
  // Options keep arriving, so the selection is kept by ID and not by position.
  const [selectedId, setSelectedId] = useState("");
  const places = useOptions(query).filter(({ archived }) => !(onChoose && archived));
  const options = matchNames(places, query).slice(0, maxOptions);
  const selected = Math.max(
    0,
    options.findIndex(({ id }) => id === selectedId),
  );
  const choose = (option?: Option) => {
    if (!option) return;
    modals.closeAll();
    if (onChoose) onChoose(option);
    else option.go();
  };
  const move = (offset: number) => setSelectedId(options.at((selected + offset) % options.length)?.id ?? "");
  const handleKey = (event: KeyboardEvent) => {
    if (event.key === "ArrowDown") move(1);
    else if (event.key === "ArrowUp") move(-1);
    else if (event.key === "Enter") choose(options[selected]);
    else return;
    event.preventDefault();
  };
  return (
    <Stack gap="xs">
      <TextInput
        role="combobox"
        aria-label="Channel or person"
        aria-expanded={options.length > 0}
        aria-controls={listId}
        aria-activedescendant={options.length > 0 ? listId + selected : undefined}
        placeholder="Type the name of a channel or person"
        autoComplete="off"
        leftSection={<Search />}
        value={query}
        onChange={(event) => {
          setQuery(event.target.value);
          setSelectedId("");
        }}
        onKeyDown={handleKey}
        data-autofocus
      />
      <div id={listId} className="switcher" role="listbox" aria-label="Matches" hidden={options.length === 0}>
        {options.map((option, index) => (
          <button
            key={option.id}
            id={listId + index}
            type="button"
            role="option"
            ref={index === selected ? reveal : undefined}
            tabIndex={-1}
            aria-selected={index === selected}
            onClick={() => choose(option)}
          >
            {option.icon}
            <Text span truncate flex={1}>
              <bdi>{option.name}</bdi>
            </Text>
            {option.person && <StandingBadge pubkey={option.person} />}
            <Text span size="xs" c="dimmed" truncate maw="45%">
              {option.note}
            </Text>
          </button>
        ))}
      </div>
      {options.length === 0 && (
        <Text role="status" c="dimmed" ta="center" py="md">
          No channel or person has that name.
        </Text>
      )}
    </Stack>
  );
}
