import { Anchor, Group, Stack, Text } from "@mantine/core";
import { Pin } from "lucide-react";
import { useEffect, useMemo } from "react";
import useSWR from "swr";
import { Link } from "wouter";
import { t } from "../../i18n";
import { type Event, Kind, messageKinds, oldestFirst, tagValue } from "../../relay/events";
import { paced } from "../../relay/pace";
import { queryStored } from "../../relay/socket";
import { type Channel, useChannel } from "../../state/channels";
import { contextPath } from "../../state/links";
import { openDialog } from "../../ui/actions";
import { useCalendar } from "../../ui/calendar";
import { formatRecent } from "../../ui/format";
import { modals } from "../../ui/modals";
import { Author } from "../../ui/people";
import { Async, Empty } from "../../ui/states";
import { MessageBody } from "../message/Message";
import { PinButton } from "../message/Pins";

export const openPins = (id: string) => openDialog(t("Pinned messages"), <PinnedList id={id} />);

/** Returns the pinned messages that are in the channel, and their edits, oldest first. */
async function fetchPinned(channel: string, pinned: string[]): Promise<Event[]> {
  if (pinned.length === 0) return [];
  const scope = { "#h": [channel] };
  const events = await queryStored(
    { ...scope, kinds: messageKinds, ids: pinned },
    { ...scope, kinds: [Kind.MessageEdit], "#e": pinned },
  );
  return events.sort(oldestFirst);
}

/** Loads the pinned messages, and those that are pinned later. asked has the IDs that events covers. */
function usePinned(id: string, pinned: string[]) {
  const load = async () => ({ asked: pinned, events: await fetchPinned(id, pinned) });
  const result = useSWR(["pins", id], load);
  const { data, error, isValidating, mutate } = result;
  const reloads = useMemo(() => paced(() => mutate()), [mutate]);
  const isDue = data && !error && !isValidating && pinned.some((target) => !data.asked.includes(target));
  useEffect(() => {
    if (isDue) reloads.add();
  }, [isDue, data, reloads]);
  return result;
}

function PinnedList({ id }: { id: string }) {
  const channel = useChannel(id);
  const pinned = (channel?.pins ?? []).flatMap(([name, value]) => (name === "e" && value ? [value] : []));
  const result = usePinned(id, pinned);
  useCalendar();
  if (!channel?.pins.length) {
    return (
      <Empty icon={Pin} title={t("No pinned messages")}>
        {t("Members who can post can pin a message from its toolbar.")}
      </Empty>
    );
  }
  return (
    <Async result={result}>
      {({ asked, events }) => (
        <Stack gap="xs">
          {channel.pins
            .filter(([name, target = ""]) => name !== "e" || !target || asked.includes(target))
            .map(([, target = ""]) => (
              <PinnedItem key={target} channel={channel} target={target} events={events} />
            ))}
        </Stack>
      )}
    </Async>
  );
}

function PinnedItem({ channel, target, events }: { channel: Channel; target: string; events: Event[] }) {
  const message = events.find(({ id, kind }) => id === target && kind !== Kind.MessageEdit);
  if (!message) {
    return (
      <Group className="card" justify="space-between" wrap="nowrap">
        <Text c="dimmed">{t("This item was deleted, or is not a message in this channel.")}</Text>
        <PinButton channel={channel} id={target} />
      </Group>
    );
  }
  const edit = events.findLast((event) => event.kind === Kind.MessageEdit && tagValue(event, "e") === target);
  return (
    <Stack className="card" gap={6}>
      <Group justify="space-between" wrap="nowrap">
        <Author message={message} />
        <PinButton channel={channel} id={target} />
      </Group>
      <MessageBody event={message} edit={edit} />
      <Group justify="space-between">
        <Text size="xs" c="dimmed">
          {formatRecent(message.created_at)}
        </Text>
        <Anchor component={Link} size="xs" to={contextPath(message)} onClick={() => modals.closeAll()}>
          {t("Go to message")}
        </Anchor>
      </Group>
    </Stack>
  );
}
