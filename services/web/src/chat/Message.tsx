import { Button, Group, Text, UnstyledButton } from "@mantine/core";
import { memo } from "react";
import { Link } from "wouter";
import { openProfile } from "../account/profile";
import { type Event, Kind, parseObject, tagValue, tagValues } from "../relay/events";
import { attachmentsOf } from "../relay/media";
import { me } from "../relay/session";
import { type Channel, channelPath } from "../state/channels";
import { useAnnotations } from "../state/messages";
import { discard, resend, useOutbox } from "../state/outbox";
import { usePeople, useProfiles } from "../state/people";
import { ActionButton } from "../ui/actions";
import { describeError, formatDateTime, formatTime, plural } from "../ui/format";
import { Markdown } from "../ui/Markdown";
import { Avatar, Name } from "../ui/people";
import { Status } from "../ui/states";
import { ApprovalCard } from "./Approval";
import { AttachmentView, withoutAttachmentLinks } from "./Attachment";
import { MessageActions } from "./MessageActions";
import { Reactions } from "./Reactions";

const maxHighlightedMentions = 50;

interface MessageProps {
  event: Event;
  channel: Channel;
  inThread: boolean;
  /** Omits the author, who also wrote the previous message. */
  continued: boolean;
}

export const Message = memo(function Message({ event, channel, inThread, continued }: MessageProps) {
  const annotations = useAnnotations(channel.id, event.id);
  const unsent = useOutbox(({ events }) => events.some(({ id }) => id === event.id));
  const fromRelay = usePeople(({ relayKey }) => relayKey === event.pubkey);
  const edit = annotations.findLast(({ kind }) => kind === Kind.Edit);
  const summary = annotations.findLast(({ kind }) => kind === Kind.ThreadSummary);
  const reactions = annotations.filter(({ kind }) => kind === Kind.Reaction);
  const isApproval = event.kind === Kind.ApprovalRequested;
  return (
    <article
      className="message"
      tabIndex={-1}
      data-continued={continued}
      data-mentioned={!fromRelay && tagValues(event, "p").includes(me())}
    >
      <div>{!continued && <Avatar pubkey={event.pubkey} />}</div>
      <div>
        {!continued && (
          <Group gap={8} align="baseline">
            <UnstyledButton className="author" onClick={() => openProfile(event.pubkey)}>
              <Name pubkey={event.pubkey} />
            </UnstyledButton>
            {fromRelay && <Status>Workflow</Status>}
            <Text span size="xs" c="dimmed" title={formatDateTime(event.created_at)}>
              {formatTime(event.created_at)}
            </Text>
          </Group>
        )}
        {isApproval ? <ApprovalCard request={event} /> : <MessageBody event={event} edit={edit} />}
        <Reactions message={event} reactions={reactions} />
        {summary && !inThread && <ThreadLink summary={summary} />}
        {unsent && <DeliveryState event={event} />}
      </div>
      {!unsent && !isApproval && (
        <MessageActions
          message={event}
          edit={edit}
          reactions={reactions}
          channel={channel}
          inThread={inThread}
        />
      )}
    </article>
  );
});

/** The current text and the attachments of a message. */
export function MessageBody({ event, edit }: { event: Event; edit?: Event }) {
  const mentioned = useProfiles(tagValues(event, "p").slice(0, maxHighlightedMentions));
  const files = attachmentsOf(event);
  return (
    <>
      <Markdown
        text={withoutAttachmentLinks((edit ?? event).content, files)}
        mentions={mentioned.map(({ name }) => name)}
      />
      {edit && (
        <Text size="xs" c="dimmed" title={formatDateTime(edit.created_at)}>
          (edited)
        </Text>
      )}
      {files.length > 0 && (
        <Group gap="xs" mt={6} align="start">
          {files.map((file) => (
            <AttachmentView key={file.x} file={file} />
          ))}
        </Group>
      )}
    </>
  );
}

function ThreadLink({ summary }: { summary: Event }) {
  const thread = parseObject<{ descendant_count: number; participants: string[] }>(summary.content);
  if (!thread.descendant_count) return null;
  return (
    <Link className="thread-link" to={channelPath(tagValue(summary, "h"), tagValue(summary, "e"))}>
      <Group gap={3} aria-hidden>
        {thread.participants?.slice(0, 4).map((pubkey) => (
          <Avatar key={pubkey} pubkey={pubkey} size={20} />
        ))}
      </Group>
      {plural(thread.descendant_count, "reply", "replies")}
    </Link>
  );
}

function DeliveryState({ event }: { event: Event }) {
  const error = useOutbox(({ errors }) => errors[event.id]);
  if (!error) return <span className="sending">Sending…</span>;
  return (
    <Group gap="xs" mt={4} role="alert">
      <Text size="xs" data-tone="bad">
        Not sent. {describeError(error)}
      </Text>
      <ActionButton size="compact-xs" action={() => resend(event)}>
        Retry
      </ActionButton>
      <Button size="compact-xs" variant="default" onClick={() => discard(event)}>
        Discard
      </Button>
    </Group>
  );
}
