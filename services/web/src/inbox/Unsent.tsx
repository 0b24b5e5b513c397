import { Anchor, Text } from "@mantine/core";
import { Link } from "wouter";
import { Delivery } from "../chat/message/Delivery";
import { MessageBody } from "../chat/message/Message";
import { t } from "../i18n";
import { type Event, tagValue } from "../relay/events";
import { channelPath, useChannel } from "../state/channels";
import { useDraftList } from "../state/drafts";
import { groupBy } from "../state/groupBy";
import { type Unsent as Entry, useOutbox } from "../state/outbox";
import { threadRoot } from "../state/threads";
import { useChannelLabel } from "../ui/ChannelLabel";
import { formatRecent } from "../ui/format";
import { UndoBar } from "../ui/undo";
import { DraftCard } from "./Drafts";
import { type ListedCard, Section, sectionTitles } from "./parts";

/** Returns the cards of the user's unsent messages and drafts. They need no connection or access to channels. */
export function useUnsentCards(): ListedCard[] {
  const unsent = useOutbox().entries.map<ListedCard>((entry) => ({
    section: "Unsent",
    id: entry.key,
    node: <UnsentCard key={entry.key} entry={entry} />,
    isNew: Boolean(entry.failure),
  }));
  const drafts = useDraftList().map<ListedCard>((listed) => ({
    section: "Drafts",
    id: listed.id,
    node: <DraftCard key={listed.id} {...listed} />,
    isNew: false,
  }));
  return [...unsent, ...drafts];
}

/** Lists the unsent messages and drafts of a user who cannot open the inbox. */
export default function Unsent() {
  return (
    <>
      {[...groupBy(useUnsentCards(), ({ section }) => section)].map(([section, cards]) => (
        <Section key={section} title={sectionTitles()[section]}>
          {cards.map(({ node }) => node)}
        </Section>
      ))}
      <UndoBar />
    </>
  );
}

function UnsentCard({ entry }: { entry: Entry }) {
  return (
    <article className="card">
      <Text size="xs" c="dimmed" mb={6}>
        <Destination message={entry.event} /> · {formatRecent(entry.event.created_at)}
      </Text>
      <MessageBody event={entry.event} />
      <Delivery entry={entry} />
    </article>
  );
}

export function Destination({ message }: { message: Event }) {
  const channel = useChannel(tagValue(message, "h"));
  const thread = threadRoot(message);
  const name = useChannelLabel(tagValue(message, "h"));
  if (!channel) return t("To a channel that is not available");
  return (
    <Anchor component={Link} to={channelPath(channel.id, thread)} inherit underline="always">
      {thread ? t("To a thread in {channel}", { channel: name }) : t("To {channel}", { channel: name })}
    </Anchor>
  );
}
