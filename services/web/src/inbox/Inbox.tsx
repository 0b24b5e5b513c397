import { Anchor, Button, Group, Stack, Text } from "@mantine/core";
import { Bell, Check, InboxIcon } from "lucide-react";
import { type PropsWithChildren, type ReactNode, useEffect } from "react";
import useSWR from "swr";
import { Link } from "wouter";
import { ApprovalCard } from "../chat/Approval";
import { ChannelLabel } from "../chat/ChannelLabel";
import { MessageBody } from "../chat/Message";
import { openNotificationSettings } from "../notifications";
import { permission } from "../notifications/push";
import { type Event, Kind, tagValue } from "../relay/events";
import { channelPath } from "../state/channels";
import { contextPath } from "../state/links";
import { onChannelEvent } from "../state/messages";
import type { Unread } from "../state/readState";
import { deletedBy } from "../state/timeline";
import { markAllRead, useUnreadLoaded, useUnreadScopes } from "../state/unread";
import { IconButton } from "../ui/actions";
import { formatCount, formatDateTime } from "../ui/format";
import { Heading, Page } from "../ui/layout";
import { Person } from "../ui/people";
import { Async, Empty, Status } from "../ui/states";
import { fetchItems, type Items } from "./items";

const maxThreads = 50;
const maxUnreadMentions = 100;

const outcomeKinds: number[] = [Kind.ApprovalGranted, Kind.ApprovalDenied, Kind.RunFailed, Kind.RunCanceled];

/** The approvals, thread replies and mentions that are meant for the user. */
export default function Inbox() {
  const scopes = useUnreadScopes((scopes) => scopes);
  const threads = scopes.filter(({ thread }) => thread).slice(0, maxThreads);
  const unread = scopes.flatMap(({ mentionIds }) => mentionIds).slice(0, maxUnreadMentions);
  const ids = [...unread, ...threads.flatMap(({ thread = "", last }) => [thread, last])];
  const result = useSWR(useUnreadLoaded() && ["inbox", ...ids.toSorted()], ([, ...ids]) => fetchItems(ids), {
    keepPreviousData: true,
  });
  const { data, mutate } = result;
  useEffect(
    () =>
      onChannelEvent((event) => {
        const targets = event.kind === Kind.Edit ? [tagValue(event, "e")] : deletedBy(event);
        if (outcomeKinds.includes(event.kind) || targets.some((id) => data?.messages.has(id))) void mutate();
      }),
    [data, mutate],
  );
  const settings = (
    <Button size="xs" variant="default" leftSection={<Bell />} onClick={openNotificationSettings}>
      {permission() === "default" ? "Turn on notifications" : "Notifications"}
    </Button>
  );
  return (
    <Page title="Inbox" actions={settings}>
      <Async result={result}>{(items) => <Sections items={items} threads={threads} unread={unread} />}</Async>
    </Page>
  );
}

function Sections({ items, threads, unread }: { items: Items; threads: Unread[]; unread: string[] }) {
  const isNew = ({ id }: Event) => unread.includes(id);
  const listed = (message: Event) => !items.approvals.includes(message);
  const fresh = [...items.messages.values()].filter(isNew).filter(listed);
  const mentions = [...fresh, ...items.mentions.filter((message) => !isNew(message))];
  if (items.approvals.length + threads.length + mentions.length === 0) {
    return (
      <Empty icon={InboxIcon} title="You are all caught up">
        Mentions, replies in your threads and approval requests appear here.
      </Empty>
    );
  }
  return (
    <>
      <Section title="Approvals">
        {items.approvals.map((request) => (
          <Card key={request.id} message={request} to={contextPath(request)} isNew={isNew(request)}>
            <ApprovalCard request={request} />
          </Card>
        ))}
      </Section>
      <Section title="Threads">
        {threads.map((scope) => (
          <ThreadCard key={scope.thread} scope={scope} items={items} />
        ))}
      </Section>
      <Section title="Mentions">
        {mentions.map((message) => (
          <Card key={message.id} message={message} to={contextPath(message)} isNew={isNew(message)}>
            <Excerpt message={message} items={items} />
          </Card>
        ))}
      </Section>
    </>
  );
}

function Section({ title, children }: { title: string; children: ReactNode[] }) {
  if (children.length === 0) return null;
  return (
    <Stack component="section" aria-label={title} gap="xs">
      <Heading>{title}</Heading>
      {children}
    </Stack>
  );
}

function Excerpt({ message, items }: { message: Event; items: Items }) {
  if (message.kind === Kind.ApprovalRequested)
    return <Text c="dimmed">This approval request has ended.</Text>;
  return <MessageBody event={message} edit={items.edits.get(message.id)} />;
}

function Byline({ message }: { message: Event }) {
  return (
    <Group gap="2px 10px" flex={1} miw={0}>
      <Person pubkey={message.pubkey} />
      <Text size="xs" c="dimmed">
        <ChannelLabel id={tagValue(message, "h")} /> · {formatDateTime(message.created_at)}
      </Text>
    </Group>
  );
}

function Card({
  message,
  to,
  isNew,
  children,
}: PropsWithChildren<{ message: Event; to: string; isNew: boolean }>) {
  return (
    <article className="card">
      <Group gap="xs" mb={6} wrap="nowrap" align="start">
        <Byline message={message} />
        {isNew && <Status tone="warn">New</Status>}
        <Anchor component={Link} to={to} size="sm" flex="none">
          Open
        </Anchor>
      </Group>
      {children}
    </article>
  );
}

function ThreadCard({ scope, items }: { scope: Unread; items: Items }) {
  const root = items.messages.get(scope.thread ?? "");
  const last = items.messages.get(scope.last);
  return (
    <article className="card">
      <Group gap="xs" mb={6} wrap="nowrap" align="start">
        {root ? (
          <Byline message={root} />
        ) : (
          <Text c="dimmed">
            A thread in <ChannelLabel id={scope.channel} />
          </Text>
        )}
        <Group gap="xs" ml="auto" flex="none">
          <Anchor component={Link} to={channelPath(scope.channel, scope.thread)} size="sm">
            {formatCount(scope.unread)} new {scope.unread === 1 ? "reply" : "replies"}
          </Anchor>
          <IconButton icon={Check} label="Mark as read" onClick={() => markAllRead(scope)} />
        </Group>
      </Group>
      {root && <Excerpt message={root} items={items} />}
      {last && (
        <Stack gap={4} mt="xs" pl="sm" style={{ borderLeft: "2px solid var(--accent)" }}>
          <Person pubkey={last.pubkey} />
          <div>
            <Excerpt message={last} items={items} />
          </div>
        </Stack>
      )}
    </article>
  );
}
