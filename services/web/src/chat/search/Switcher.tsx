import { Loader, Stack, Text, TextInput } from "@mantine/core";
import { Search } from "lucide-react";
import {
  type KeyboardEvent,
  type ReactNode,
  useEffect,
  useEffectEvent,
  useId,
  useRef,
  useState,
} from "react";
import { flushSync } from "react-dom";
import { navigate } from "wouter/use-hash-location";
import { t } from "../../i18n";
import {
  type Channel,
  channelPath,
  loadChannel,
  openConversation,
  useChannel,
  useChannels,
} from "../../state/channels";
import { tellApart } from "../../state/namesakes";
import { byName, everybody, type Profile, useIsGuest, useUsers } from "../../state/people";
import { mayPost } from "../../state/posting";
import { Match, matcher, matchNames } from "../../text/match";
import { showError } from "../../ui/actions";
import { ChannelIcon } from "../../ui/ChannelLabel";
import { reveal } from "../../ui/layout";
import { messageBoxIn } from "../../ui/messageBox";
import { modals } from "../../ui/modals";
import { Avatar, StandingBadge } from "../../ui/people";
import { insertText } from "../composer/formatting";
import { useChannelMatches, withName } from "./useChannelMatches";

const maxOptions = 8;
/** How long Enter waits for better matches than those on screen. */
const matchTimeoutMs = 2000;

/** A channel, or a person without a conversation, whose id is their key. */
export interface Recipient {
  id: string;
  person?: string;
}

interface Option extends Recipient {
  name: string;
  icon: ReactNode;
  note?: string;
  /** Returns the ID of the channel to show, once it can be shown. */
  load(): Promise<string>;
}

function channelOption({ channel, name }: { channel: Channel; name: string }): Option {
  const membership = channel.joined ? undefined : t("Not joined");
  return {
    id: channel.id,
    name,
    icon: <ChannelIcon channel={channel} />,
    person: channel.peers.length === 1 ? channel.peers[0] : undefined,
    note: channel.archived ? t("Archived") : membership,
    load: () => loadChannel(channel.id).then(() => channel.id),
  };
}

const personOption = ({ pubkey, name, about }: Profile): Option => ({
  id: pubkey,
  name,
  icon: <Avatar pubkey={pubkey} size={20} presence />,
  person: pubkey,
  note: about,
  load: () => openConversation([pubkey]),
});

/** Returns the best places to go. isSettled is false while better ones may arrive. */
function useOptions(query: string, { toPost, previous }: { toPost: boolean; previous: string }) {
  const joined = useChannels().data ?? [];
  const users = useUsers(everybody, query);
  const isGuest = useIsGuest();
  const known = new Set(joined.flatMap(({ peers }) => (peers.length === 1 ? peers : [])));
  const people = isGuest ? [] : matchNames(tellApart(users.data ?? []).sort(byName), query);
  const hasUsers = users.isCurrent || Boolean(users.error);
  const channels = useChannelMatches(query, { hasOtherMatch: !hasUsers || people.length > 0 });
  const usable = channels.matches.filter(({ channel }) => !toPost || mayPost(channel));
  const left = useChannel(query.trim() ? "" : previous);
  const ranked = left ? [withName(left), ...usable.filter(({ channel }) => channel.id !== left.id)] : usable;
  const all = [
    ...ranked.slice(0, maxOptions).map(channelOption),
    ...people.filter(({ pubkey }) => !known.has(pubkey)).map(personOption),
  ];
  return { options: matchNames(all, query).slice(0, maxOptions), isSettled: hasUsers && channels.isSettled };
}

/** Closes the switcher and shows a channel. text continues the draft in its message box. */
function arrive(id: string, text: string) {
  flushSync(() => {
    modals.closeAll();
    navigate(channelPath(id));
  });
  const box = messageBoxIn(document.querySelector(".channel"));
  if (box && text) insertText(box, text, box.value.length, box.value.length);
}

interface SwitcherProps {
  /** The ID of the channel to offer first while nothing is typed. */
  previous?: string;
  onChoose?(recipient: Recipient, typed: string): void;
}

/**
 * Finds a channel, conversation or person by name. It stays open until the chosen place has loaded, and
 * passes on what is typed meanwhile. That text would otherwise go to the channel that the user is leaving.
 * With onChoose, it finds a recipient, and goes nowhere.
 */
export function Switcher({ previous = "", onChoose }: SwitcherProps) {
  const listId = useId();
  const input = useRef<HTMLInputElement>(null);
  const [text, setText] = useState("");
  /** The text at the time of the choice. */
  const [entered, setEntered] = useState<string>();
  const [isLoading, setLoading] = useState(false);
  const query = entered ?? text;
  // Options keep arriving, so the selection is kept by ID and not by position.
  const [selectedId, setSelectedId] = useState("");
  const { options, isSettled } = useOptions(query, { toPost: Boolean(onChoose), previous });
  const selected = Math.max(
    0,
    options.findIndex(({ id }) => id === selectedId),
  );
  const choose = async (option?: Option) => {
    if (isLoading) return;
    if (!option) return setEntered(undefined);
    if (onChoose) {
      modals.closeAll();
      return onChoose(option, text.slice(query.length));
    }
    setEntered(query);
    setLoading(true);
    const id = await option.load().catch(showError);
    const typed = input.current?.value; // undefined if the user has closed the dialog
    if (id && typed?.startsWith(query)) return arrive(id, typed.slice(query.length));
    setEntered(undefined);
    setLoading(false);
  };
  const chooseSelected = useEffectEvent(() => void choose(options[selected]));
  const isWaiting = entered !== undefined && !isLoading;
  const hasOptions = options.length > 0;
  useEffect(() => {
    if (!isWaiting || !(isSettled || hasOptions)) return;
    const timer = setTimeout(chooseSelected, isSettled ? 0 : matchTimeoutMs);
    return () => clearTimeout(timer);
  }, [isWaiting, isSettled, hasOptions]);
  const enter = () => {
    if (entered !== undefined) return;
    const option = options[selected];
    const isExact = option && matcher(query)(option.name) === Match.Whole;
    if (isSettled || isExact || selectedId || !query) void choose(option);
    else setEntered(query);
  };
  const move = (offset: number) => setSelectedId(options.at((selected + offset) % options.length)?.id ?? "");
  const handleKey = (event: KeyboardEvent) => {
    if (event.key === "ArrowDown") move(1);
    else if (event.key === "ArrowUp") move(-1);
    else if (event.key === "Enter") enter();
    else return;
    event.preventDefault();
  };
  return (
    <Stack gap="xs">
      <TextInput
        ref={input}
        role="combobox"
        aria-label={t("Channel or person")}
        aria-expanded={options.length > 0}
        aria-controls={listId}
        aria-activedescendant={options.length > 0 ? listId + selected : undefined}
        placeholder={t("Type the name of a channel or person")}
        autoComplete="off"
        leftSection={<Search />}
        rightSection={
          entered !== undefined && <Loader size="xs" role="progressbar" aria-label={t("Opening")} />
        }
        value={text}
        onChange={({ target: { value } }) => {
          setText(value);
          if (entered !== undefined && value.startsWith(entered)) return;
          setEntered(undefined);
          setSelectedId("");
        }}
        onKeyDown={handleKey}
        data-autofocus
      />
      <div
        id={listId}
        className="switcher"
        role="listbox"
        aria-label={t("Matches")}
        hidden={options.length === 0}
      >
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
          {isSettled ? t("No channel or person has that name.") : t("Searching…")}
        </Text>
      )}
    </Stack>
  );
}
