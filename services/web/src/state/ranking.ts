// Sorts a forum's posts. The relay pages them only by date, so a ranking covers the pages that are loaded.

import { type Event, Kind, parseObject, tagValue, threadSummaryKind } from "../relay/events";
import { groupBy } from "./groupBy";
import { applyEvents, emptyTimeline } from "./timeline";
import { scoreOf } from "./votes";

export type Order = "activity" | "votes";

export interface RankedPost {
  post: Event;
  /** The text of the latest edit, or else of the post. */
  content: string;
  votes: number;
  replies: number;
  /** The time of the last reply, or else of the post, in Unix seconds. */
  activity: number;
}

/** Sorts the posts among events, best first. The others are their votes, edits, deletions and thread summaries. */
export function rankPosts(events: Event[], order: Order): RankedPost[] {
  const { annotations, deleted } = applyEvents(emptyTimeline, events);
  const exists = ({ id }: Event) => !deleted.has(id);
  const votes = groupBy(
    events.filter((event) => event.kind === Kind.ForumVote && exists(event)),
    (vote) => tagValue(vote, "e"),
  );
  const describe = (post: Event): RankedPost => {
    const latest = (kind: number) =>
      annotations.get(post.id)?.findLast((event) => event.kind === kind && exists(event));
    const thread = parseObject<Record<string, number>>(latest(threadSummaryKind)?.content);
    return {
      post,
      content: (latest(Kind.MessageEdit) ?? post).content,
      votes: scoreOf(votes.get(post.id) ?? []),
      replies: thread.descendant_count ?? 0,
      activity: Math.max(thread.last_reply_at ?? 0, post.created_at),
    };
  };
  const posts = new Map(events.filter(({ kind }) => kind === Kind.ForumPost).map((post) => [post.id, post]));
  return [...posts.values()]
    .filter(exists)
    .map(describe)
    .sort((a, b) => b[order] - a[order] || b.activity - a.activity);
}
