import { Group, Stack, Text } from "@mantine/core";
import type { ReactNode } from "react";
import { useChannelLabel } from "../chat/ChannelLabel";
import { type Event, tagValue } from "../relay/events";
import { useProfile } from "../state/people";
import { formatRecent } from "../ui/format";
import { Heading } from "../ui/layout";
import { Author } from "../ui/people";

/** A titled list of cards. It is omitted if it has none. */
export function Section({ title, children }: { title: string; children: ReactNode[] }) {
  if (children.length === 0) return null;
  return (
    <Stack component="section" aria-label={title} gap="xs">
      <Heading>{title}</Heading>
      {children}
    </Stack>
  );
}

/** The author, place and time of a message outside its channel. */
export function Byline({ message }: { message: Event }) {
  const place = useChannelLabel(tagValue(message, "h"));
  const { name } = useProfile(message.pubkey);
  return (
    <Group gap="2px 10px" flex={1} miw={0}>
      <Author message={message} />
      <Text size="xs" c="dimmed">
        {place !== name && `${place} · `}
        <Text span inherit display="inline-block">
          {formatRecent(message.created_at)}
        </Text>
      </Text>
    </Group>
  );
}
