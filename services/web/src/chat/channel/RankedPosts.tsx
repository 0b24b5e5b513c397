import { Button, Group, Stack, Text } from "@mantine/core";
import { MessagesSquare } from "lucide-react";
import { useEffect, useMemo, useState } from "react";
import useSWR from "swr";
import { Link } from "wouter";
import { t } from "../../i18n";
import { type Event, Kind, tagValue, threadSummaryKind } from "../../relay/events";
import type { ThreadSummary } from "../../relay/schema";
import { subscribe } from "../../relay/socket";
import { fetchHistory } from "../../state/activity";
import { type Channel, channelPath } from "../../state/channels";
import { onChannelEvent } from "../../state/messages";
import { mayPost } from "../../state/posting";
import { type Order, type RankedPost, rankPosts } from "../../state/ranking";
import { fetchVotes } from "../../state/votes";
import { formatDateTime, formatRecent } from "../../ui/format";
import { Author } from "../../ui/people";
import { Async, Empty } from "../../ui/states";
import { splitTitle } from "../content/ForumPost";

const pageSize = 100;
const maxPages = 10;
/** After this many live events, the posts are loaded again instead. */
const maxLiveEvents = 1000;

const liveKinds = [
  Kind.ForumPost,
  Kind.ForumVote,
  Kind.MessageEdit,
  Kind.Deletion,
  Kind.DeleteEvent,
  Kind.SystemMessage,
];

/** Loads the newest pages of posts, with all that is needed to rank them. */
async function fetchPosts(channel: string, pages: number) {
  const events: Event[] = [];
  const threads: ThreadSummary[] = [];
  let before: string | undefined;
  let hasOlder = true;
  for (let count = 0; hasOlder && count < pages; count++) {
    const page = await fetchHistory({ channel, kinds: [Kind.ForumPost], limit: pageSize, before });
    const ids = page.messages.map(({ id }) => id);
    events.push(...page.messages, ...page.related, ...(await fetchVotes(channel, ids)));
    threads.push(...page.threads);
    before = page.placeholders.find(({ index }) => index === 0)?.id ?? ids[0];
    hasOlder = page.has_older;
  }
  return { events, threads, hasOlder };
}

function usePosts(channel: string, pages: number, order: Order) {
  const [live, setLive] = useState<Event[]>([]);
  // The pages replace the live events from before the request.
  const load = async () => ({ ...(await fetchPosts(channel, pages)), replaced: live.map(({ id }) => id) });
  const result = useSWR(["posts", channel, pages], load, {
    keepPreviousData: true,
    revalidateOnFocus: false,
  });
  const { data, mutate } = result;
  const isFull = live.length >= maxLiveEvents;
  useEffect(() => {
    if (isFull) return setLive([]);
    const add = (event: Event) => setLive((events) => [...events, event]);
    // The channel's own subscription has the thread summaries.
    const stop = onChannelEvent(
      (event) => event.kind === threadSummaryKind && tagValue(event, "h") === channel && add(event),
    );
    const close = subscribe({
      filters: [{ kinds: liveKinds, "#h": [channel], limit: 0 }],
      onEvent: add,
      onGap: () => setLive([]),
      onStart: () => void mutate(),
    });
    return () => {
      stop();
      close();
    };
  }, [channel, mutate, isFull]);
  const posts = useMemo(() => {
    const replaced = new Set(data?.replaced);
    const newer = live.filter(({ id }) => !replaced.has(id));
    return rankPosts([...(data?.events ?? []), ...newer], data?.threads ?? [], order);
  }, [data, live, order]);
  return { result, posts };
}

/** A forum's newest posts, sorted by their votes or their last reply. */
export function RankedPosts({ channel, order, onPost }: { channel: Channel; order: Order; onPost(): void }) {
  const [pages, setPages] = useState(1);
  const { result, posts } = usePosts(channel.id, pages, order);
  const since = Math.min(...posts.map(({ post }) => post.created_at));
  return (
    <Async result={result}>
      {({ hasOlder }) => (
        <Stack className="page-body">
          <Group gap="xs">
            <Text c="dimmed" mr="auto" role="status">
              {hasOlder && posts.length > 0
                ? t(
                    "The newest {count, plural, one {# post} other {# posts}}, since {time}. Older posts are left out.",
                    { count: posts.length, time: formatDateTime(since) },
                  )
                : t("All posts since the forum began.")}
            </Text>
            {hasOlder && pages < maxPages && (
              <Button
                size="xs"
                variant="default"
                loading={result.isLoading}
                onClick={() => setPages(pages + 1)}
              >
                {t("Look further back")}
              </Button>
            )}
            {mayPost(channel) && (
              <Button size="xs" onClick={onPost}>
                {t("New post")}
              </Button>
            )}
          </Group>
          {posts.length === 0 ? (
            <Empty icon={MessagesSquare} title={t("No posts yet")} />
          ) : (
            <ol className="card listing" aria-label={t("Posts")}>
              {posts.map((ranked) => (
                <Row key={ranked.post.id} {...ranked} />
              ))}
            </ol>
          )}
        </Stack>
      )}
    </Async>
  );
}

function Row({ post, content, votes, replies, activity }: RankedPost) {
  return (
    <li>
      <Link className="listing-main" to={channelPath(tagValue(post, "h"), post.id)}>
        <Stack gap={4}>
          <Text size="md" fw={600} lineClamp={2} dir="auto">
            {splitTitle(content).title}
          </Text>
          <Group gap="2px 0.75rem">
            <Author message={post} />
            <Text size="xs" c="dimmed">
              {t("{count, plural, one {# vote} other {# votes}}", { count: votes })} ·{" "}
              {t("{count, plural, one {# reply} other {# replies}}", { count: replies })} ·{" "}
              {formatRecent(activity)}
            </Text>
          </Group>
        </Stack>
      </Link>
    </li>
  );
}
