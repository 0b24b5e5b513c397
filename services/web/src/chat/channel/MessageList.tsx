import "./reading.css";
import { ActionIcon, Loader, Text } from "@mantine/core";
import { ArrowDown, MessagesSquare, Trash2 } from "lucide-react";
import { useEffect, useMemo, useRef, useState } from "react";
import useSWR from "swr";
import { Virtualizer, type VirtualizerHandle } from "virtua";
import { Link, Redirect } from "wouter";
import { t, tContext } from "../../i18n";
import { type Event, Kind } from "../../relay/events";
import { me } from "../../relay/session";
import { usePageCards } from "../../state/cards";
import { mayRefresh } from "../../state/changes";
import { type Channel, channelPath } from "../../state/channels";
import { messagePath } from "../../state/links";
import { fetchRoot, useHistory } from "../../state/pages";
import { Reading } from "../../state/reading";
import { isKeyNotice } from "../../state/retired";
import { threadRoot } from "../../state/threads";
import { isNotice, isPlaceholder } from "../../state/timeline";
import { isHeld, markSeen, show, unreadIn, useUnreadScopes } from "../../state/unread";
import { Boundary } from "../../ui/Boundary";
import { useCalendar } from "../../ui/calendar";
import { formatDay } from "../../ui/format";
import { Async, Empty, Loading } from "../../ui/states";
import { KeyNotice } from "../message/KeyNotice";
import { Message } from "../message/Message";
import { CallNotice, ChannelNotice, EditNotice } from "../message/Notices";
import { collapseRuns, layOut } from "../message/rows";
import { useSpokenArrivals } from "../message/speech";
import { useRowFocus } from "../viewport/useRowFocus";
import { useSteadyRows } from "../viewport/useSteadyRows";
import { useStickToBottom } from "../viewport/useStickToBottom";
import { rowsOnScreen, rowsToMeasure, useArrival, useViewport } from "../viewport/useViewport";
import { UnreadBar } from "./UnreadBar";

const prefetchPixels = 800;
/**
 * A list with fewer rows is not trimmed, because it could then be too short and load the same page
 * again.
 */
const minTrimmedRows = 100;
/** The space above the first unread message when a list opens. The unread bar covers part of it. */
const contextPixels = 128;

interface ListProps {
  channel: Channel;
  thread?: string;
  /** The ID of a message to scroll to and highlight. */
  target?: string;
  /** The thread that is open beside a channel. */
  openThread?: string;
  /** Reports whether a thread has replies. */
  onReplies?(any: boolean): void;
  /** Reports who has signed a thread's first message. */
  onStarter?(pubkey?: string): void;
}

/** The messages of a channel or thread. Only rows near the viewport are in the DOM. */
export function MessageList(props: ListProps) {
  const { channel, thread, target, onReplies, onStarter } = props;
  const view = useHistory(channel.id, thread, target);
  usePageCards(view.history.scope, view.rows);
  useEffect(() => show({ channel: channel.id, thread }), [channel.id, thread]);
  const hasReplies = view.rows.some(({ id }) => id !== thread);
  useEffect(() => onReplies?.(hasReplies), [onReplies, hasReplies]);
  const starter = view.rows.find(({ id }) => id === thread)?.pubkey;
  useEffect(() => onStarter?.(starter), [onStarter, starter]);
  const empty = thread ? (
    <Empty icon={MessagesSquare} title={t("This message was deleted")} />
  ) : (
    <Empty icon={MessagesSquare} title={t("No messages yet")}>
      {t("Say hello, mention a teammate with @, or share a file.")}
    </Empty>
  );
  const loading = view.hasOlder || view.hasNewer;
  const isEmpty = !loading && view.rows.every(isNotice);
  useEffect(() => {
    if (isEmpty && mayRefresh()) void view.history.check([]);
  }, [isEmpty, view]);
  useSpokenArrivals(view.history.scope, view.rows, Boolean(props.openThread));
  // A link to a reply that names only its parent takes that parent for the thread.
  const [first] = view.rows;
  const outer = first && first.id === thread ? threadRoot(first) : undefined;
  const isAbsent = !outer && view.opening?.row === target && !view.rows.some(({ id }) => id === target);
  const { data: root = outer } = useSWR(
    isAbsent && target ? ["root", target] : null,
    ([, id]) => fetchRoot(channel.id, id),
    { revalidateOnFocus: false },
  );
  if (root && root !== thread)
    return <Redirect to={channelPath(channel.id, root) + messagePath(target ?? thread ?? root)} replace />;
  return (
    <Async result={{ data: view.opening, error: view.error, mutate: view.history.retry }}>
      {({ serial, row }) => {
        if (isEmpty) return empty;
        if (view.rows.length === 0) return <Loading />;
        return <Rows key={serial} start={row} {...props} {...view} />;
      }}
    </Async>
  );
}

const noticesByKind: Record<number, typeof KeyNotice> = {
  [Kind.MessageEdit]: EditNotice,
  [Kind.HuddleStarted]: CallNotice,
};

/** Returns the component for a row that is not a message. */
const noticeFor = (row: Event) => (isKeyNotice(row) ? KeyNotice : noticesByKind[row.kind]);

type RowsProps = ListProps & ReturnType<typeof useHistory> & { start?: string };

function Rows({
  channel,
  thread,
  target,
  openThread,
  start,
  history,
  rows: events,
  hasOlder,
  hasNewer,
  error,
  lastUnsent,
}: RowsProps) {
  const { scope } = history;
  const calendar = useCalendar(); // the time zone decides where each day starts
  const { rows, runs } = useMemo(() => collapseRuns(events), [events, calendar]);
  const scroller = useRef<HTMLDivElement>(null);
  const virtualizer = useRef<VirtualizerHandle>(null);
  const [linked] = useState(start === target);
  const [offset] = useState(
    history.place && history.place.row === start ? history.place.offset : -contextPixels,
  );
  const startIndex = rows.findIndex(({ id }) => id === start);
  const arrived = useArrival(scroller, start, () => {
    if (startIndex < 0) return false;
    virtualizer.current?.scrollToIndex(startIndex, linked ? { align: "center" } : { offset });
    return true;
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
  const steady = useSteadyRows(virtualizer, rows);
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

    const [place] = steady.hold(atEnd ? [] : onScreen, element.scrollTop);
    if (place || atEnd) history.place = place;

    const middle = atEnd ? rows.at(-1)?.id : onScreen[onScreen.length >> 1];
    if (middle && rows.length >= minTrimmedRows) history.trim(middle);
    if (error || element.clientHeight === 0) return;
    if (onScreen.length > 0 && mayRefresh()) void history.check(onScreen);
    const below = element.scrollHeight - element.clientHeight - element.scrollTop;
    if (below < prefetchPixels) void history.loadNewer();
    if (onScreen.length > 0 && element.scrollTop < prefetchPixels && (!atEnd || below < 1))
      void history.loadOlder();
  });

  const focus = useRowFocus(scroller, virtualizer, rows, { start, target, openThread });
  const keepMounted = [...focus.keepMounted, ...(arrived ? [] : rowsToMeasure(startIndex, rows.length))];
  const [headings] = useState(() => new Set<string>());
  const items = useMemo(() => layOut(rows, headings, thread, divider), [rows, headings, thread, divider]);
  const renderContent = (row: Event, follows?: string) => {
    const run = runs.get(row.id);
    const Notice = noticeFor(row);
    if (run) return <ChannelNotice run={run} />;
    if (Notice) return <Notice event={row} />;
    if (isPlaceholder(row))
      return <DeletedMessage thread={thread ? undefined : channelPath(channel.id, row.id)} />;
    return (
      <Message
        event={row}
        channel={channel}
        inThread={Boolean(thread)}
        follows={follows}
        isCurrent={row.id === focus.current}
      />
    );
  };
  const renderRow = ({ row, newDay, firstReply, follows }: (typeof items)[number], index: number) => (
    <div key={row.id}>
      {index === 0 && hasOlder && (
        <Loader size="xs" pos="absolute" top={8} left="50%" role="progressbar" aria-label={t("Loading")} />
      )}
      <Separator
        labels={[firstReply && t("Replies"), newDay && (index > 0 || !hasOlder) && formatDay(row.created_at)]}
        isNew={row.id === divider}
      />
      <div data-row={row.id} aria-current={row.id === target || undefined}>
        <Boundary inline>{renderContent(row, follows)}</Boundary>
      </div>
      {index === rows.length - 1 && hasNewer && <Loading />}
    </div>
  );
  return (
    // The role makes a screen reader pass on the arrow keys. It would otherwise read each
    // row's name, text and buttons.
    <div className="pane message-list" role="application" aria-label={t("Messages")}>
      <UnreadBar history={history} />
      {!atEnd && (
        <ActionIcon
          className="jump"
          size="lg"
          radius="xl"
          variant="default"
          aria-label={t("Jump to latest")}
          title={t("Jump to latest")}
          onClick={jumpToLatest}
        >
          <ArrowDown />
        </ActionIcon>
      )}
      {focus.before}
      <div
        ref={scroller}
        className="messages"
        role="log"
        aria-live="off" // scrolling adds rows too, so useSpokenArrivals speaks the new ones
        {...focus.handlers}
      >
        <Virtualizer ref={virtualizer} data={items} shift={steady.shift} keepMounted={keepMounted}>
          {renderRow}
        </Virtualizer>
      </div>
      {focus.after}
    </div>
  );
}

/** One line for all that begins at a row: the replies, a day and the unread messages. */
function Separator({ labels, isNew }: { labels: (string | false)[]; isNew: boolean }) {
  const label = labels.filter(Boolean).join(" · ");
  if (!label && !isNew) return null;
  return (
    <div className="separator" data-new={isNew}>
      {label}
      <hr />
      {isNew && <strong>{tContext("unread messages", "New")}</strong>}
    </div>
  );
}

/** Stands for the deleted first message of a thread. thread is the path of its replies. */
function DeletedMessage({ thread }: { thread?: string }) {
  return (
    <article className="message" tabIndex={-1} aria-label={t("This message was deleted.")}>
      <span className="deleted-icon">
        <Trash2 />
      </span>
      <div>
        <Text c="dimmed" fs="italic" lh={thread ? undefined : "36px"}>
          {t("This message was deleted.")}
        </Text>
        {thread && (
          <Link className="thread-link" to={thread}>
            {t("View replies")}
          </Link>
        )}
      </div>
    </article>
  );
}
