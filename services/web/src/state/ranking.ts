// Sorts a forum's posts. The relay pages them only by date, so a ranking covers the pages that are loaded.

import { type Event, Kind, tagValue } from "../relay/events";
import type { ThreadSummary } from "../relay/schema";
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

/** Sorts the posts among events, best first. The others are their votes, edits, deletions and live summaries. */
export function rankPosts(events: Event[], summaries: ThreadSummary[], order: Order): RankedPost[] {
  const { annotations, deleted, threads } = applyEvents(emptyTimeline, events, summaries);
  const exists = ({ id }: Event) => !deleted.has(id);
  const votes = groupBy(
    events.filter((event) => event.kind === Kind.ForumVote && exists(event)),
    (vote) => tagValue(vote, "e"),
  );
  const describe = (post: Event): RankedPost => {
    const edit = annotations
      .get(post.id)
      ?.findLast((event) => event.kind === Kind.MessageEdit && exists(event));
    const thread = threads.get(post.id);
    return {
      post,
      content: (edit ?? post).content,
      votes: scoreOf(votes.get(post.id) ?? []),
      replies: thread?.replies ?? 0,
      activity: Math.max(thread?.last_reply_at ?? 0, post.created_at),
    };
  };
  const posts = new Map(events.filter(({ kind }) => kind === Kind.ForumPost).map((post) => [post.id, post]));
  return [...posts.values()]
    .filter(exists)
    .map(describe)
    .sort((a, b) => b[order] - a[order] || b.activity - a.activity);
}
