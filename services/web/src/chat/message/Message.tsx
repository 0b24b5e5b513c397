import "./message.css";
import { Group, Text, UnstyledButton } from "@mantine/core";
import { GitBranch, GitMerge, Hand, Info } from "lucide-react";
import { npubEncode } from "nostr-tools/nip19";
import { memo, type PointerEvent, useId, useState } from "react";
import { Link } from "wouter";
import { openProfile } from "../../account/profile";
import { AgentWork, ReplySteps } from "../../agents";
import { t } from "../../i18n";
import { authorOf, type Event, Kind, tagValue, tagValues, webhookName } from "../../relay/events";
import { me } from "../../relay/session";
import { PushNotice } from "../../repositories/PushNotice";
import { useOwner } from "../../state/agents";
import { type Channel, channelPath } from "../../state/channels";
import { namesMyGroup, useGroups } from "../../state/groups";
import { groups } from "../../state/mentions";
import { useAnnotations, useThreadSummary } from "../../state/messages";
import { useUnsent } from "../../state/outbox";
import { usePeople, useProfile } from "../../state/people";
import { mayPost } from "../../state/posting";
import { cardsOf } from "../../state/quotes";
import { useTurns } from "../../state/turns";
import { candidatesIn } from "../../text/references";
import { useCalendar } from "../../ui/calendar";
import { StatusMark } from "../../ui/emoji";
import { formatDateTime, formatRecent, formatTime } from "../../ui/format";
import { AssistantBadge, Avatar, Name, OriginBadges, PersonBadge } from "../../ui/people";
import { Status } from "../../ui/states";
import { editKey, isEditable, MessageEditor, useIsEditing } from "../composer/MessageEditor";
import { ApprovalCard } from "../content/Approval";
import { Card, QuoteCard, ThreadCard } from "../content/Card";
import { Content } from "../content/Content";
import { Votes } from "../content/ForumPost";
import { taggedPeople } from "../content/RichText";
import { Delivery } from "./Delivery";
import { MessageToolbar, openMessageSheet } from "./MessageActions";
import { Reactions } from "./Reactions";
import { isHeaderless, isPushNotice, speakerOf } from "./rows";
import { useSentence } from "./speech";
import { useLongPress } from "./useLongPress";

interface MessageProps {
  event: Event;
  channel: Channel;
  inThread: boolean;
  /** The ID of the previous row, if this message can share its header. */
  follows?: string;
  /** Whether this is the row of its list that had the focus last. */
  isCurrent: boolean;
}

const mentionsMe = (event: Event) =>
  taggedPeople(event).includes(me()) ||
  (event.pubkey !== me() &&
    (tagValues(event, "mention").some((group) => groups.includes(group)) || namesMyGroup(event)));

/**
 * Reports whether to highlight a message. Every reply of an agent has a p tag for the person who
 * asked, so it is highlighted only if its text names the user.
 */
function useMentionsMe(event: Event, edit = event): boolean {
  const tagged = useGroups(() => [event, edit].some(mentionsMe));
  const isAgent = Boolean(useOwner(event.pubkey));
  const { name } = useProfile(me());
  if (!tagged || !isAgent || !taggedPeople(event).includes(me())) return tagged;
  return candidatesIn(edit.content, [{ source: `@${name}` }, { source: npubEncode(me()) }]).length > 0;
}

/**
 * Reports whether a message ends with a link to its thread. Text without a header would seem part
 * of it.
 */
function useHasThreadLink(channel: Channel, id: string): boolean {
  const replies = useThreadSummary(channel.id, id)?.replies;
  const isWorking = useTurns(id).length > 0 && channel.type !== "direct";
  return Boolean(replies) || isWorking;
}

export const Message = memo(function Message({ event, channel, inThread, follows, isCurrent }: MessageProps) {
  const annotations = useAnnotations(channel.id, event.id);
  const unsent = useUnsent(event.id);
  useCalendar();
  const fromRelay = usePeople(({ relayKey }) => relayKey === authorOf(event));
  const edit = annotations.findLast(({ kind }) => kind === Kind.MessageEdit);
  const reactions = annotations.filter(({ kind }) => kind === Kind.Reaction);
  const mentioned = useMentionsMe(event, edit);
  const followsThread = useHasThreadLink(channel, follows ?? event.id) && !inThread;
  const isNotice = isHeaderless(event);
  const isApproval = event.kind === Kind.ApprovalRequested;
  const isPost = event.kind === Kind.ForumPost;
  const isCard = isPost && !inThread;
  const pinned = channel.pins.some(([, id]) => id === event.id);
  const grouped = Boolean(follows) && !followsThread && !isPost && !pinned;
  const key = editKey(event, inThread);
  const editing = useIsEditing(key);
  const hasActions = !unsent && !isApproval && !editing;
  const openSheet = () => openMessageSheet({ message: event, channel, inThread });
  const longPress = useLongPress(openSheet);
  // A tap also counts as hovering, and would press a button of the toolbar that it reveals.
  const [hasMouse, setHasMouse] = useState(false);
  // The events of an open menu also arrive here, from its portal.
  const trackMouse = ({ currentTarget, pointerType }: PointerEvent, entered: EventTarget | null) =>
    setHasMouse(pointerType === "mouse" && entered instanceof Node && currentTarget.contains(entered));
  const id = useId();
  const hasReplies = Boolean(useThreadSummary(channel.id, event.id)?.replies) && !inThread;
  const sentence = useSentence(event, edit);
  // What a notice or a request shows is not in its event's text.
  const name = isNotice || isApproval ? { "aria-labelledby": id } : { "aria-label": sentence };
  const replies = !inThread && <ThreadLink id={`${id}-replies`} root={event} />;
  const content = isApproval ? (
    <ApprovalCard request={event} />
  ) : (
    <MessageBody event={event} edit={edit} linked={isCard} inThread={inThread} />
  );
  return (
    <article
      className={isNotice ? "message notice" : "message"}
      tabIndex={-1}
      {...name}
      aria-describedby={hasReplies ? `${id}-replies` : undefined}
      data-continued={grouped}
      data-post={isCard}
      data-mentioned={!fromRelay && mentioned}
      data-edit-key={isEditable(event) ? key : undefined}
      data-mouse={hasMouse}
      onPointerOver={(over) => trackMouse(over, over.target)}
      onPointerOut={(out) => trackMouse(out, out.relatedTarget)}
      {...(hasActions && longPress)}
    >
      {isNotice ? <NoticeIcon event={event} /> : <Gutter event={event} grouped={grouped} />}
      <div id={id}>
        {!grouped && !isNotice && <MessageHeader event={event} pinned={pinned} />}
        {editing ? <MessageEditor id={key} message={event} edit={edit} channel={channel} /> : content}
        {isNotice && !isApproval && (
          <>
            {" "}
            <Time event={event} />
          </>
        )}
        <ReplySteps reply={event} />
        <Reactions message={event} reactions={reactions} />
        {(isPost || event.kind === Kind.ForumComment) && !unsent ? (
          <div className="message-footer">
            <Votes message={event} disabled={!mayPost(channel)} />
            {replies}
          </div>
        ) : (
          replies
        )}
        {!inThread && channel.type !== "direct" && <AgentWork channel={channel.id} thread={event.id} brief />}
        {unsent && <Delivery entry={unsent} brief />}
      </div>
      {hasActions && (
        <button
          type="button"
          className="sheet-opener"
          aria-label={t("Actions")}
          tabIndex={-1}
          onClick={openSheet}
        />
      )}
      {/* A toolbar costs more than the rest of its row. Opening one of its menus makes the row current. */}
      {hasActions && (hasMouse || isCurrent) && (
        <MessageToolbar message={event} reactions={reactions} channel={channel} inThread={inThread} />
      )}
    </article>
  );
});

export const Time = ({ event, format = formatTime }: { event: Event; format?: typeof formatTime }) => (
  <time className="message-time" title={formatDateTime(event.created_at)}>
    {format(event.created_at)}
  </time>
);

function NoticeIcon({ event }: { event: Event }) {
  if (event.kind === Kind.ApprovalRequested) return <Hand />;
  if (!isPushNotice(event)) return <Info />;
  return tagValue(event, "merged") ? <GitMerge /> : <GitBranch />;
}

function Gutter({ event, grouped }: { event: Event; grouped: boolean }) {
  return (
    <div className="message-gutter">
      {grouped ? <Time event={event} /> : <Avatar pubkey={speakerOf(event)} />}
    </div>
  );
}

function MessageHeader({ event, pinned }: { event: Event; pinned: boolean }) {
  const speaker = speakerOf(event);
  const isRelay = usePeople(({ relayKey }) => relayKey === speaker);
  const webhook = webhookName(event);
  return (
    <div className="message-header">
      {webhook ? (
        <bdi className="author">{webhook}</bdi>
      ) : (
        <UnstyledButton className="author" onClick={() => openProfile(speaker)}>
          <Name pubkey={speaker} bare />
        </UnstyledButton>
      )}
      {webhook ? <Status>{t("Bot")}</Status> : <StatusMark pubkey={speaker} />}
      {!webhook && isRelay && <Status>{t("Workflow")}</Status>}
      <PersonBadge pubkey={speaker} onClick={() => openProfile(speaker)} />
      <AssistantBadge message={event} />
      <OriginBadges message={event} />
      {pinned && <Status tone="info">{t("Pinned")}</Status>}
      <Time event={event} format={formatRecent} />
    </div>
  );
}

interface BodyProps {
  event: Event;
  edit?: Event;
  /** Makes the title of a forum post a link to its thread. */
  linked?: boolean;
  /** Omits the card of the thread from a reply that was also sent to the channel. */
  inThread?: boolean;
}

/** The current text, the cards and the attachments of a message. */
export function MessageBody({ event, edit, linked, inThread }: BodyProps) {
  if (isPushNotice(event)) return <PushNotice event={event} />;
  const { thread, quote, links } = cardsOf(event, edit, inThread);
  return (
    <Content
      event={event}
      edit={edit}
      linked={linked}
      above={
        <>
          {thread && <ThreadCard reply={event} thread={thread} />}
          {quote && <QuoteCard id={quote} channel={tagValue(event, "h")} />}
        </>
      }
      below={links.map((id) => <Card key={id} id={id} />)}
    />
  );
}

function ThreadLink({ id, root }: { id: string; root: Event }) {
  const thread = useThreadSummary(tagValue(root, "h"), root.id);
  const count = thread?.replies;
  const relayKey = usePeople((people) => people.relayKey);
  const participants = (thread?.participants ?? []).filter((pubkey) => pubkey !== relayKey);
  if (!count && root.kind !== Kind.ForumPost) return null;
  return (
    <Link id={id} className="thread-link" to={channelPath(tagValue(root, "h"), root.id)}>
      {participants.length > 0 && (
        <Group gap={3} aria-hidden>
          {participants.slice(0, 4).map((pubkey) => (
            <Avatar key={pubkey} pubkey={pubkey} size={20} />
          ))}
        </Group>
      )}
      {count ? t("{count, plural, one {# reply} other {# replies}}", { count }) : t("No replies yet")}
      {Boolean(count) && thread && (
        <Text span size="xs" fw={400} c="dimmed">
          {formatRecent(thread.last_reply_at)}
        </Text>
      )}
    </Link>
  );
}
