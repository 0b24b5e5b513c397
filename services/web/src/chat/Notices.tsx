// The rows of a message list that nobody wrote as a message.

import { Text } from "@mantine/core";
import { AtSign, Headphones, Info, type LucideIcon, PhoneMissed } from "lucide-react";
import type { PropsWithChildren } from "react";
import { Link } from "wouter";
import { type Event, Kind, parseObject, tagValue } from "../relay/events";
import { me } from "../relay/session";
import { useChannel } from "../state/channels";
import { messagePath } from "../state/links";
import { useAnnotations } from "../state/messages";
import { huddleOf } from "../state/timeline";
import { formatDateTime, formatDuration, formatTime } from "../ui/format";
import { Name } from "../ui/people";
import { MessageBody } from "./Message";

function Row({ event, icon: Icon, children }: PropsWithChildren<{ event: Event; icon: LucideIcon }>) {
  return (
    <div className="message notice" role="note" tabIndex={-1} data-mentioned={event.kind === Kind.Edit}>
      <Icon />
      <div>
        {children}{" "}
        <Text span size="xs" ml={4} display="inline-block" title={formatDateTime(event.created_at)}>
          {formatTime(event.created_at)}
        </Text>
      </div>
    </div>
  );
}

/** A change of the channel's topic or members. See isNotice. */
export function ChannelNotice({ event }: { event: Event }) {
  const { type, actor = "", target = "", topic } = parseObject<Record<string, string>>(event.content);
  return (
    <Row event={event} icon={Info}>
      <Name pubkey={actor} />{" "}
      {type === "topic_changed" ? (
        <>
          {topic ? "set the topic: " : "cleared the topic"}
          <bdi>{topic}</bdi>
        </>
      ) : (
        <>
          {type === "member_joined" ? "added" : "removed"} <Name pubkey={target} />
        </>
      )}
    </Row>
  );
}

/** An edit that mentions the user. The message itself can be far above, or in a thread. */
export function EditNotice({ event }: { event: Event }) {
  const target = tagValue(event, "e");
  const latest = useAnnotations(tagValue(event, "h"), target).findLast(({ kind }) => kind === Kind.Edit);
  return (
    <>
      <Row event={event} icon={AtSign}>
        <Name pubkey={event.pubkey} /> mentioned you in{" "}
        <Link to={messagePath(target)}>an edited message</Link>
      </Row>
      <div className="notice-quote">
        <MessageBody event={latest ?? event} />
      </div>
    </>
  );
}

interface CallProps {
  start: Event;
  /** Events that may end the huddle, or show that the user joined it. */
  outcomes: Event[];
}

function useCallOutcome({ start, outcomes }: CallProps) {
  const direct = useChannel(tagValue(start, "h"))?.type === "direct";
  const own = outcomes.filter((event) => huddleOf(event) === huddleOf(start));
  const end = own.find(({ kind }) => kind === Kind.HuddleEnded);
  const joined = own.some((event) => event.kind === Kind.HuddleJoined && tagValue(event, "p") === me());
  return { end, missed: Boolean(end) && direct && !joined && start.pubkey !== me() };
}

/** Says who started a huddle, and how it ended. */
export function CallSummary(props: CallProps) {
  const { end, missed } = useCallOutcome(props);
  const { pubkey, created_at } = props.start;
  if (missed) {
    return (
      <span data-tone="bad">
        Missed call from <Name pubkey={pubkey} />
      </span>
    );
  }
  return (
    <>
      <Name pubkey={pubkey} /> started a huddle
      {end && ` that lasted ${formatDuration(end.created_at - created_at)}`}
    </>
  );
}

export function CallNotice({ event }: { event: Event }) {
  const call = { start: event, outcomes: useAnnotations(tagValue(event, "h"), huddleOf(event)) };
  return (
    <Row event={event} icon={useCallOutcome(call).missed ? PhoneMissed : Headphones}>
      <CallSummary {...call} />
    </Row>
  );
}
