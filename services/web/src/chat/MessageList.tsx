import { Button, Divider } from "@mantine/core";
import { ArrowDown, MessagesSquare } from "lucide-react";
import { useEffect, useLayoutEffect, useRef, useState } from "react";
import { Virtualizer } from "virtua";
import { type Event, webhookName } from "../relay/events";
import { me } from "../relay/session";
import type { Channel } from "../state/channels";
import { useHistory } from "../state/history";
import { feedOf, readMark } from "../state/messages";
import { useOutbox } from "../state/outbox";
import { formatDay } from "../ui/format";
import { Async, Empty, Loading } from "../ui/states";
import { Message } from "./Message";
import { useStickToBottom } from "./useStickToBottom";

/** Messages by one author within this time share a heading. */
const groupSeconds = 300;
const prefetchPixels = 800;

interface ListProps {
  channel: Channel;
  thread?: string;
}

/** The messages of a channel or thread. Only rows near the viewport are in the DOM. */
export function MessageList({ channel, thread }: ListProps) {
  const history = useHistory(channel.id, thread);
  const [firstUnread] = useState(() => {
    const mark = readMark(channel.id);
    const isUnread = (row: Event) => row.created_at > mark && row.pubkey !== me();
    return mark ? feedOf(channel.id).timeline.rows.find(isUnread)?.id : undefined;
  });
  const empty = thread ? (
    <Empty icon={MessagesSquare} title="This message was deleted" />
  ) : (
    <Empty icon={MessagesSquare} title="No messages yet">
      Say hello, mention a teammate with @, or share a file.
    </Empty>
  );
  return (
    <Async result={history.pages}>
      {() =>
        history.rows.length === 0 ? (
          empty
        ) : (
          <Rows channel={channel} thread={thread} firstUnread={firstUnread} {...history} />
        )
      }
    </Async>
  );
}

type RowsProps = ListProps & ReturnType<typeof useHistory> & { firstUnread?: string };

function Rows({ channel, thread, firstUnread, rows, hasOlder, loadOlder }: RowsProps) {
  const { scroller, atBottom, scrollToBottom } = useStickToBottom();
  const justSent = useOutbox(({ events }) => events.at(-1)?.id === rows.at(-1)?.id);
  useEffect(() => {
    if (justSent) scrollToBottom();
  }, [justSent, scrollToBottom]);

  // The virtualizer must be told when rows are prepended, to keep the scroll position.
  const firstId = useRef<string>(undefined);
  const prepended = rows.findIndex(({ id }) => id === firstId.current) > 0;
  useLayoutEffect(() => {
    firstId.current = rows[0]?.id;
  });

  const renderRow = (row: Event, index: number) => {
    const previous = rows[index - 1];
    const day = formatDay(row.created_at);
    const newDay = !previous || formatDay(previous.created_at) !== day;
    const firstReply = previous && previous.id === thread;
    const divided = newDay || firstReply || row.id === firstUnread;
    const continued =
      !divided &&
      previous.pubkey === row.pubkey &&
      webhookName(previous) === webhookName(row) &&
      row.created_at - previous.created_at < groupSeconds;
    return (
      <div key={row.id}>
        {!previous && hasOlder && <Loading />}
        {firstReply && <Divider className="separator" label="Replies" labelPosition="left" />}
        {newDay && <Divider className="separator" label={day} />}
        {row.id === firstUnread && (
          <Divider className="separator" label="New" labelPosition="right" color="yellow" />
        )}
        <Message event={row} channel={channel} inThread={Boolean(thread)} continued={continued} />
      </div>
    );
  };
  return (
    <div className="pane">
      <div
        ref={scroller}
        className="messages"
        role="log"
        aria-label="Messages"
        aria-live={atBottom ? "polite" : "off"}
      >
        <Virtualizer
          data={rows}
          shift={prepended}
          onScroll={(offset) => offset < prefetchPixels && loadOlder()}
        >
          {renderRow}
        </Virtualizer>
      </div>
      {!atBottom && (
        <Button
          className="jump"
          size="xs"
          radius="xl"
          variant="default"
          leftSection={<ArrowDown />}
          onClick={scrollToBottom}
        >
          Jump to latest
        </Button>
      )}
    </div>
  );
}
