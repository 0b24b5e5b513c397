import "./reading.css";
import { Button, Divider, Loader, Text } from "@mantine/core";
import { ArrowDown, MessagesSquare, Trash2 } from "lucide-react";
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "react";
import { Virtualizer, type VirtualizerHandle } from "virtua";
import { Link } from "wouter";
import { assistantName, authorOf, type Event, Kind, webhookName } from "../relay/events";
import { me } from "../relay/session";
import { type Channel, channelPath } from "../state/channels";
import { useHistory } from "../state/pages";
import { Reading } from "../state/reading";
import { isKeyNotice } from "../state/retired";
import { isNotice, isPlaceholder } from "../state/timeline";
import { isHeld, markSeen, release, unreadIn, useUnreadScopes } from "../state/unread";
import { formatDay } from "../ui/format";
import { Async, Empty, Loading } from "../ui/states";
import { KeyNotice } from "./KeyNotice";
import { Message } from "./Message";
import { CallNotice, ChannelNotice, EditNotice } from "./Notices";
import { UnreadBar } from "./UnreadBar";
import { useRowFocus } from "./useRowFocus";
import { useStickToBottom } from "./useStickToBottom";
import { rowsOnScreen, useArrival, useViewport } from "./useViewport";

/** Messages by one author share a heading, up to this time and number. */
const groupSeconds = 300;
const groupRows = 10;
const prefetchPixels = 800;
/** The space above the first unread message when a list opens. */
const contextPixels = 96;

interface ListProps {
  channel: Channel;
  thread?: string;
  /** The ID of a message to scroll to and highlight. */
  target?: string;
  /** Reports whether a thread has replies. */
  onReplies?(any: boolean): void;
}

/** The messages of a channel or thread. Only rows near the viewport are in the DOM. */
export function MessageList(props: ListProps) {
  const { channel, thread, target, onReplies } = props;
  const view = useHistory(channel.id, thread, target);
  useEffect(() => () => release({ channel: channel.id, thread }), [channel.id, thread]);
  const hasReplies = view.rows.some(({ id }) => id !== thread);
  useEffect(() => onReplies?.(hasReplies), [onReplies, hasReplies]);
  const empty = thread ? (
    <Empty icon={MessagesSquare} title="This message was deleted" />
  ) : (
    <Empty icon={MessagesSquare} title="No messages yet">
      Say hello, mention a teammate with @, or share a file.
    </Empty>
  );
  const loading = view.hasOlder || view.hasNewer;
  return (
    <Async result={{ data: view.opening, error: view.error, mutate: view.history.retry }}>
      {({ serial, row }) => {
        if (!loading && view.rows.every(isNotice)) return empty;
        if (view.rows.length === 0) return <Loading />;
        return <Rows key={serial} start={row} {...props} {...view} />;
      }}
    </Async>
  );
}

const noticesByKind: Record<number, typeof KeyNotice> = {
  [Kind.SystemMessage]: ChannelNotice,
  [Kind.Edit]: EditNotice,
  [Kind.HuddleStarted]: CallNotice,
};

/** Returns the component for a row that is not a message. */
const noticeFor = (row: Event) => (isKeyNotice(row) ? KeyNotice : noticesByKind[row.kind]);

const dayOf = (row: Event) => new Date(row.created_at * 1000).toDateString();

/**
 * Decides which rows start a day, and which continue the previous row's group. A row that has been the
 * first stays in headings, so that loading older rows does not regroup the ones on screen.
 */
function layOut(rows: Event[], headings: Set<string>, thread?: string, divider?: string) {
  if (rows[0]) headings.add(rows[0].id);
  let heading = 0;
  return rows.map((row, index) => {
    const previous = rows[index - 1];
    const first = rows[heading] as Event;
    const newDay = !previous || dayOf(previous) !== dayOf(row);
    const firstReply = Boolean(previous && previous.id === thread);
    const continued =
      !(newDay || firstReply || headings.has(row.id) || row.id === divider) &&
      authorOf(first) === authorOf(row) &&
      assistantName(first) === assistantName(row) &&
      !noticeFor(first) &&
      !noticeFor(row) &&
      webhookName(first) === webhookName(row) &&
      index - heading < groupRows &&
      Math.abs(row.created_at - first.created_at) < groupSeconds;
    if (!continued) heading = index;
    return { row, newDay, firstReply, continued, Notice: noticeFor(row) };
  });
}

/** Reports whether rows were added or removed at the start, which the virtualizer must be told. */
function useShift(rows: Event[]): boolean {
  const previous = useRef(rows);
  useLayoutEffect(() => {
    previous.current = rows;
  });
  const startsLater = (a: Event[], b: Event[]) => a.findIndex(({ id }) => id === b[0]?.id) > 0;
  return startsLater(rows, previous.current) || startsLater(previous.current, rows);
}

type RowsProps = ListProps & ReturnType<typeof useHistory> & { start?: string };

function Rows({
  channel,
  thread,
  target,
  start,
  history,
  rows,
  hasOlder,
  hasNewer,
  error,
  lastUnsent,
}: RowsProps) {
  const { scope } = history;
  const scroller = useRef<HTMLDivElement>(null);
  const virtualizer = useRef<VirtualizerHandle>(null);
  const [linked] = useState(start === target);
  const arrived = useArrival(scroller, start, () => {
    const index = rows.findIndex(({ id }) => id === start);
    if (index >= 0)
      virtualizer.current?.scrollToIndex(index, linked ? { align: "center" } : { offset: -contextPixels });
    return index >= 0;
  });
  const { atBottom, scrollToBottom } = useStickToBottom(scroller, arrived && !hasNewer);
  const atEnd = atBottom && !hasNewer;
  const jumpToLatest = () => (hasNewer || !arrived ? void history.open() : scrollToBottom());

  const sent = useRef(lastUnsent);
  useEffect(() => {
    if (lastUnsent && lastUnsent !== sent.current) jumpToLatest();
    sent.current = lastUnsent;
  });

  const unread = useUnreadScopes(() => ({ first: unreadIn(scope)?.first, last: unreadIn(scope)?.last }));
  // The divider stays in place while the messages below it are being read.
  const [divider, setDivider] = useState(unread.first);
  const wasUnread = useRef(Boolean(unread.first));
  const [reading] = useState(() => new Reading(me()));
  const marked = useRef("");
  useViewport(scroller, arrived, (element) => {
    const onScreen = rowsOnScreen(element);
    const attentive = document.visibilityState === "visible" && document.hasFocus() && !isHeld(scope);
    if (unread.first && (isHeld(scope) || (!wasUnread.current && !(attentive && atEnd))))
      setDivider(unread.first);
    wasUnread.current = Boolean(unread.first);
    const through = reading.advance(rows, unread, attentive ? onScreen : []);
    const mark = `${unread.first} ${through}`;
    if (through && marked.current !== mark) markSeen(scope, through);
    marked.current = mark;

    const middle = atEnd ? rows.at(-1)?.id : onScreen[onScreen.length >> 1];
    if (middle) history.trim(middle);
    if (error || element.clientHeight === 0) return;
    const below = element.scrollHeight - element.clientHeight - element.scrollTop;
    if (below < prefetchPixels) void history.loadNewer();
    if (onScreen.length > 0 && element.scrollTop < prefetchPixels && (!atEnd || below < 1))
      void history.loadOlder();
  });

  const focus = useRowFocus(scroller, virtualizer, rows);
  const [headings] = useState(() => new Set<string>());
  const items = useMemo(() => layOut(rows, headings, thread, divider), [rows, headings, thread, divider]);
  const renderRow = (
    { row, newDay, firstReply, continued, Notice }: (typeof items)[number],
    index: number,
  ) => (
    <div key={row.id}>
      {index === 0 && hasOlder && (
        <Loader size="xs" pos="absolute" top={8} left="50%" role="progressbar" aria-label="Loading" />
      )}
      {firstReply && <Divider className="separator" label="Replies" labelPosition="left" />}
      {newDay && (index > 0 || !hasOlder) && (
        <Divider className="separator" label={formatDay(row.created_at)} />
      )}
      {row.id === divider && (
        <Divider className="separator" label="New" labelPosition="right" color="yellow" />
      )}
      <div data-row={row.id} aria-current={row.id === target || undefined}>
        {isPlaceholder(row) ? (
          <DeletedMessage thread={thread ? undefined : channelPath(channel.id, row.id)} />
        ) : Notice ? (
          <Notice event={row} />
        ) : (
          <Message event={row} channel={channel} inThread={Boolean(thread)} continued={continued} />
        )}
      </div>
      {index === rows.length - 1 && hasNewer && <Loading />}
    </div>
  );
  return (
    <div className="pane">
      <UnreadBar history={history} />
      {focus.before}
      <div
        ref={scroller}
        className="messages"
        role="log"
        aria-label="Messages"
        aria-live={atEnd ? "polite" : "off"}
        {...focus.handlers}
      >
        <Virtualizer ref={virtualizer} data={items} shift={useShift(rows)} keepMounted={focus.keepMounted}>
          {renderRow}
        </Virtualizer>
      </div>
      {focus.after}
      {!atEnd && (
        <Button
          className="jump"
          size="xs"
          radius="xl"
          variant="default"
          leftSection={<ArrowDown />}
          onClick={jumpToLatest}
        >
          Jump to latest
        </Button>
      )}
    </div>
  );
}

/** Stands for the deleted first message of a thread. thread is the path of its replies. */
function DeletedMessage({ thread }: { thread?: string }) {
  return (
    <article className="message" tabIndex={-1}>
      <span className="deleted-icon">
        <Trash2 />
      </span>
      <div>
        <Text c="dimmed" fs="italic" lh={thread ? undefined : "36px"}>
          This message was deleted.
        </Text>
        {thread && (
          <Link className="thread-link" to={thread}>
            View replies
          </Link>
        )}
      </div>
    </article>
  );
}
