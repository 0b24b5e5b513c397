import { Box, Code, Group, Stack, Text, Title } from "@mantine/core";
import { FolderGit2 } from "lucide-react";
import useSWR from "swr";
import { ChannelLabel } from "../chat/ChannelLabel";
import { type Event, Kind, tagValue } from "../relay/events";
import { relayUrl } from "../relay/http";
import { queryStored } from "../relay/socket";
import { useChannels } from "../state/channels";
import { CopyField } from "../ui/actions";
import { Page } from "../ui/layout";
import { Name } from "../ui/people";
import { Async, Empty, Status } from "../ui/states";

const maxRepositories = 500;

/** Loads the announcements (NIP-34) of the repositories that the relay hosts. */
async function fetchRepositories(): Promise<Event[]> {
  const events = await queryStored({ kinds: [Kind.Repository], limit: maxRepositories });
  return events
    .filter((event) => tagValue(event, "buzz-channel") && /^[\w.-]+$/.test(tagValue(event, "d")))
    .sort((a, b) => tagValue(a, "d").localeCompare(tagValue(b, "d")));
}

export default function Repositories() {
  const empty = (
    <Empty icon={FolderGit2} title="No repositories yet">
      Create one with <Code>apiary git create NAME --channel CHANNEL</Code>.
    </Empty>
  );
  const list = (events: Event[]) => (
    <>
      <Text c="dimmed">
        Run <Code>apiary git setup</Code> once, so that git signs in with your key.
      </Text>
      {events.map((event) => (
        <Repository key={event.id} event={event} />
      ))}
    </>
  );
  return (
    <Page title="Repositories">
      <Async result={useSWR("repositories", fetchRepositories)}>
        {(events) => (events.length > 0 ? list(events) : empty)}
      </Async>
    </Page>
  );
}

function Repository({ event }: { event: Event }) {
  const name = tagValue(event, "d");
  const channel = tagValue(event, "buzz-channel");
  const isMember = useChannels().data?.some(({ id }) => id === channel);
  return (
    <Stack className="card" gap="sm">
      <Group wrap="nowrap">
        <span className="icon-tile">
          <FolderGit2 />
        </span>
        <Box flex={1} miw={0}>
          <Group gap="xs">
            <Title order={2} fz="sm">
              {name}
            </Title>
            {!isMember && <Status>Only channel members can clone it</Status>}
          </Group>
          <Text my={2}>{tagValue(event, "description")}</Text>
          <Text size="xs" c="dimmed">
            <ChannelLabel id={channel} /> · <Name pubkey={event.pubkey} />
          </Text>
        </Box>
      </Group>
      <CopyField label="Clone URL" value={relayUrl(`git/${event.pubkey}/${name}`)} />
    </Stack>
  );
}
