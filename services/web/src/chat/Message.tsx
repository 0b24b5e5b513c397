import "./message.css";
import { Button, Group, Text, UnstyledButton } from "@mantine/core";
import { memo, useState } from "react";
import { Link } from "wouter";
import { openProfile } from "../account/profile";
import { AgentWork, ReplySteps } from "../agents";
import { authorOf, type Event, Kind, parseObject, tagValue, tagValues, webhookName } from "../relay/events";
import { attachmentsOf } from "../relay/media";
import { me } from "../relay/session";
import { isPushNotice, PushNotice } from "../repositories/PushNotice";
import { type Channel, channelPath } from "../state/channels";
import { namesMyGroup, useGroups } from "../state/groups";
import { useAnnotations } from "../state/messages";
import { discard, resend, useOutbox } from "../state/outbox";
import { usePeople } from "../state/people";
import { ActionButton } from "../ui/actions";
import { StatusMark } from "../ui/emoji";
import { describeError, formatDateTime, formatRecent, formatTime, plural } from "../ui/format";
import { AgentBadge, AssistantBadge, Avatar, Name, OriginBadges } from "../ui/people";
import { Status } from "../ui/states";
import { ApprovalCard } from "./Approval";
import { AttachmentView, withoutAttachmentLinks } from "./Attachment";
import { Diff } from "./Diff";
import { splitTitle, Votes } from "./ForumPost";
import { MessageToolbar, openMessageSheet } from "./MessageActions";
import { editKey, isEditable, MessageEditor, useIsEditing } from "./MessageEditor";
import { Reactions } from "./Reactions";
import { RichText, syntaxOf, taggedPeople, useTagged } from "./RichText";
import { useLongPress } from "./useLongPress";
import { groups } from "./useMentions";

interface MessageProps {
  event: Event;
  channel: Channel;
  inThread: boolean;
  /** Omits the author, who also wrote the previous message. */
  continued: boolean;
}

const mentionsMe = (event: Event) =>
  taggedPeople(event).includes(me()) ||
  (event.pubkey !== me() &&
    (tagValues(event, "mention").some((group) => groups.includes(group)) || namesMyGroup(event)));

export const Message = memo(function Message({ event, channel, inThread, continued }: MessageProps) {
  const annotations = useAnnotations(channel.id, event.id);
  const unsent = useOutbox(({ events }) => events.some(({ id }) => id === event.id));
  const author = authorOf(event);
  const fromRelay = usePeople(({ relayKey }) => relayKey === author);
  const edit = annotations.findLast(({ kind }) => kind === Kind.Edit);
  const summary = annotations.findLast(({ kind }) => kind === Kind.ThreadSummary);
  const reactions = annotations.filter(({ kind }) => kind === Kind.Reaction);
  const mentioned = useGroups(() => [event, edit ?? event].some(mentionsMe));
  const webhook = webhookName(event);
  const isApproval = event.kind === Kind.ApprovalRequested;
  const isPost = event.kind === Kind.ForumPost;
  const isCard = isPost && !inThread;
  const pinned = channel.pins.some(([, id]) => id === event.id);
  const grouped = continued && !isPost && !pinned;
  const key = editKey(event, inThread);
  const editing = useIsEditing(key);
  const hasActions = !unsent && !isApproval && !editing;
  const longPress = useLongPress(() => openMessageSheet({ message: event, channel, inThread }));
  // A tap also counts as hovering, and would press a button of the toolbar that it reveals.
  const [pointer, setPointer] = useState<string>();
  const replies = !inThread && (summary || isPost) && <ThreadLink root={event} summary={summary} />;
  const content = isApproval ? (
    <ApprovalCard request={event} />
  ) : (
    <MessageBody event={event} edit={edit} linked={isCard} />
  );
  return (
    <article
      className="message"
      tabIndex={-1}
      data-continued={grouped}
      data-post={isCard}
      data-mentioned={!fromRelay && mentioned}
      data-edit-key={isEditable(event) ? key : undefined}
      data-pointer={pointer}
      onPointerOver={({ pointerType }) => setPointer(pointerType)}
      {...(hasActions && longPress)}
    >
      <div>
        {grouped ? (
          <time className="message-time" title={formatDateTime(event.created_at)}>
            {formatTime(event.created_at)}
          </time>
        ) : (
          <Avatar pubkey={author} />
        )}
      </div>
      <div>
        {!grouped && (
          <Group gap="0 8px" align="baseline">
            {webhook ? (
              <bdi className="author">{webhook}</bdi>
            ) : (
              <UnstyledButton className="author" onClick={() => openProfile(author)}>
                <Name pubkey={author} />
              </UnstyledButton>
            )}
            {webhook ? <Status>Bot</Status> : <StatusMark pubkey={author} />}
            {!webhook && fromRelay && (
              <Status>
                {tagValue(event, "apiary:notice") || tagValue(event, "agent") ? "Notice" : "Workflow"}
              </Status>
            )}
            <AgentBadge pubkey={event.pubkey} withOwner />
            <AssistantBadge message={event} />
            <OriginBadges message={event} />
            {pinned && <Status tone="info">Pinned</Status>}
            <Text span size="xs" c="dimmed" title={formatDateTime(event.created_at)}>
              {formatTime(event.created_at)}
            </Text>
          </Group>
        )}
        {editing ? <MessageEditor id={key} message={event} edit={edit} channel={channel} /> : content}
        <ReplySteps reply={event} />
        <Reactions message={event} reactions={reactions} />
        {(isPost || event.kind === Kind.ForumComment) && !unsent ? (
          <div className="message-footer">
            <Votes message={event} disabled={channel.archived} />
            {replies}
          </div>
        ) : (
          replies
        )}
        {!inThread && channel.type !== "direct" && <AgentWork channel={channel.id} thread={event.id} brief />}
        {unsent && <DeliveryState event={event} />}
      </div>
      {hasActions && (
        <MessageToolbar message={event} reactions={reactions} channel={channel} inThread={inThread} />
      )}
    </article>
  );
});

interface BodyProps {
  event: Event;
  edit?: Event;
  /** Makes the title of a forum post a link to its thread. */
  linked?: boolean;
}

/** The current text and the attachments of a message. */
export function MessageBody({ event, edit, linked }: BodyProps) {
  const references = useTagged(event, edit);
  if (isPushNotice(event)) return <PushNotice event={event} />;
  const files = attachmentsOf(edit && tagValue(edit, "imeta") ? edit : event);
  const content = withoutAttachmentLinks((edit ?? event).content, files);
  const { title, text } = event.kind === Kind.ForumPost ? splitTitle(content) : { title: "", text: content };
  return (
    <>
      {title && (
        <h2 className="post-title" dir="auto">
          {linked ? <Link to={channelPath(tagValue(event, "h"), event.id)}>{title}</Link> : title}
        </h2>
      )}
      {event.kind === Kind.Diff ? (
        <Diff event={event} patch={text} />
      ) : (
        <RichText text={text} references={references} syntax={syntaxOf(event)} />
      )}
      {edit && (
        <Text size="xs" c="dimmed" title={formatDateTime(edit.created_at)}>
          (edited)
        </Text>
      )}
      {files.length > 0 && (
        <Group gap="xs" mt={6} align="start">
          {files.map((file) => (
            <AttachmentView key={file.x} file={file} siblings={files} />
          ))}
        </Group>
      )}
    </>
  );
}

function ThreadLink({ root, summary }: { root: Event; summary?: Event }) {
  const thread = parseObject<{ descendant_count: number; last_reply_at: number; participants: string[] }>(
    summary?.content,
  );
  const count = thread.descendant_count;
  if (!count && root.kind !== Kind.ForumPost) return null;
  return (
    <Link className="thread-link" to={channelPath(tagValue(root, "h"), root.id)}>
      {thread.participants?.[0] && (
        <Group gap={3} aria-hidden>
          {thread.participants.slice(0, 4).map((pubkey) => (
            <Avatar key={pubkey} pubkey={pubkey} size={20} />
          ))}
        </Group>
      )}
      {count ? plural(count, "reply", "replies") : "No replies yet"}
      {Boolean(count) && thread.last_reply_at && (
        <Text span size="xs" fw={400} c="dimmed">
          {formatRecent(thread.last_reply_at)}
        </Text>
      )}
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
