import { Anchor, Button, Group, Text } from "@mantine/core";
import { AlarmClock, Bookmark, Check } from "lucide-react";
import { useEffect, useMemo, useState } from "react";
import useSWR from "swr";
import { Link } from "wouter";
import { MessageBody } from "../chat/message/Message";
import { openReminder } from "../chat/message/saving";
import { t, tContext } from "../i18n";
import { Byline, LinkedCard, Section } from "../inbox/parts";
import { authorOf, type Event, Kind, messageKinds, oldestFirst, tagValue } from "../relay/events";
import { query } from "../relay/http";
import { paced } from "../relay/pace";
import { me } from "../relay/session";
import { onChange } from "../state/changes";
import { useChannelUnavailable } from "../state/channels";
import { groupBy } from "../state/groupBy";
import { contextPath } from "../state/links";
import { onChannelEvent, watchChannelsOf } from "../state/messages";
import { useProfile } from "../state/people";
import {
  type Content,
  contentOf,
  dueAt,
  finishItem,
  isDue,
  loadItems,
  noteOf,
  saveItem,
  targetOf,
  useOpenItems,
} from "../state/saved";
import { deletedBy } from "../state/timeline";
import { ActionButton } from "../ui/actions";
import { formatRecent } from "../ui/format";
import { Page } from "../ui/layout";
import { ShowMore } from "../ui/ShowMore";
import { Async, Empty, Status } from "../ui/states";
import { offerUndo, UndoBar } from "../ui/undo";
import { hideReminderNotice } from ".";
import { EarlierItems } from "./Earlier";

const pageSize = 25;

interface Entry {
  event: Event;
  content: Content;
  /** It is missing if it was deleted, or if the user cannot read its channel. */
  message?: Event;
  edit?: Event;
}

/** Reads each message from the relay. An item's own copy of the text would outlast the right to read it. */
async function fetchEntries(items: Event[]): Promise<Entry[]> {
  const entries = await Promise.all(items.map(async (event) => ({ event, content: await contentOf(event) })));
  const ids = entries.map(({ content }) => targetOf(content)).filter(Boolean);
  const found =
    ids.length > 0 ? await query({ kinds: messageKinds, ids }, { kinds: [Kind.MessageEdit], "#e": ids }) : [];
  const edits = found.filter(({ kind }) => kind === Kind.MessageEdit).sort(oldestFirst);
  return entries
    .filter(({ event, content }) => dueAt(event) > 0 || !content.status || content.status === "pending")
    .map((entry) => ({
      ...entry,
      message: found.find(({ id, kind }) => id === targetOf(entry.content) && kind !== Kind.MessageEdit),
      edit: edits.findLast((edit) => tagValue(edit, "e") === targetOf(entry.content)),
    }));
}

/** Lists the user's saved messages, with the due ones first. */
export function Saved() {
  const list = useSWR(["saved"], loadItems, { revalidateOnFocus: false });
  const [limit, setLimit] = useState(pageSize);
  const all = useOpenItems();
  const items = all.slice(0, limit);
  const result = useSWR(
    list.data && ["saved", "entries", ...items.map(({ id }) => id)],
    () => fetchEntries(items),
    {
      revalidateOnFocus: false,
      keepPreviousData: true,
    },
  );
  const { data, mutate } = result;
  const reloads = useMemo(() => paced(() => mutate()), [mutate]);
  useEffect(hideReminderNotice, []);
  useEffect(() => {
    const messages = data?.flatMap(({ message }) => message ?? []) ?? [];
    watchChannelsOf(messages);
    return onChange(({ channel, added }) => {
      if (added || messages.some((message) => tagValue(message, "h") === channel)) reloads.add();
    });
  }, [data, reloads]);
  useEffect(
    () =>
      onChannelEvent((event) => {
        const targets = event.kind === Kind.MessageEdit ? [tagValue(event, "e")] : deletedBy(event);
        if (data?.some(({ message }) => message && targets.includes(message.id))) reloads.add();
      }),
    [data, reloads],
  );
  return (
    <>
      <Page title={t("Saved")}>
        {list.data && <EarlierItems />}
        <Async result={list}>
          {() => <Async result={result}>{(entries) => <Sections entries={entries} />}</Async>}
        </Async>
        {data && all.length > limit && <ShowMore onClick={() => setLimit(limit + pageSize)} />}
      </Page>
      <UndoBar />
    </>
  );
}

function Sections({ entries }: { entries: Entry[] }) {
  if (entries.length === 0) {
    return (
      <Empty icon={Bookmark} title={t("Nothing is saved")}>
        {t(
          "Choose “Save for later” or “Remind me” in a message's actions. Other people cannot see this list.",
        )}
      </Empty>
    );
  }
  const titles = {
    due: tContext("reminders", "Due"),
    upcoming: tContext("reminders", "Upcoming"),
    later: t("For later"),
  };
  const groups = groupBy(
    entries,
    ({ event }): keyof typeof titles => (isDue(event) && "due") || (dueAt(event) ? "upcoming" : "later"),
  );
  return [...groups].map(([key, group]) => (
    <Section key={key} title={titles[key]}>
      {group.map((entry) => (
        <Card key={entry.event.id} {...entry} />
      ))}
    </Section>
  ));
}

function Card({ event, content, message, edit }: Entry) {
  const lost = useChannelUnavailable(message ? tagValue(message, "h") : "");
  const readable = lost ? undefined : message;
  const note = noteOf(content);
  const author = useProfile(readable ? authorOf(readable) : me()).name;
  const finish = async () => {
    await finishItem({ event, content });
    const sentence = readable
      ? t("Marked the message from {author} as done.", { author })
      : t("Marked the item as done.");
    // An item that could not be decrypted has no content to save again.
    if (content.status) offerUndo(sentence, () => saveItem({ event, content }, dueAt(event)));
  };
  return (
    <LinkedCard to={readable && contextPath(readable)}>
      {readable && (
        <>
          <Group gap="xs" mb={6} wrap="nowrap" align="start">
            <Byline message={readable} />
            <Anchor component={Link} to={contextPath(readable)} size="sm" flex="none">
              {tContext("verb", "Open")}
            </Anchor>
          </Group>
          <MessageBody event={readable} edit={edit} />
        </>
      )}
      {!readable && content.target && (
        <Text c="dimmed">{t("This message was deleted, or you can no longer read its channel.")}</Text>
      )}
      {!content.status && <Text c="dimmed">{t("This item could not be decrypted.")}</Text>}
      {note && (
        <Text
          mt={content.target ? "xs" : 0}
          pl="sm"
          style={{ borderLeft: "2px solid var(--accent)", overflowWrap: "anywhere" }}
        >
          <bdi>{note}</bdi>
        </Text>
      )}
      <Group gap="xs" mt="sm">
        <ActionButton leftSection={<Check />} action={finish}>
          {t("Done")}
        </ActionButton>
        {content.status && (
          <Button
            size="xs"
            variant="default"
            leftSection={<AlarmClock />}
            onClick={() => openReminder({ event, content })}
          >
            {isDue(event) ? t("Snooze") : dueAt(event) ? tContext("a reminder", "Change") : t("Remind me")}
          </Button>
        )}
        {dueAt(event) > 0 && (
          <Status tone={isDue(event) ? "warn" : "neutral"}>{formatRecent(dueAt(event))}</Status>
        )}
      </Group>
    </LinkedCard>
  );
}
