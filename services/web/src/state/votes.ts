// Votes on forum posts and comments (kind 45002). History does not include them, so the rows that are
// on screen load their own, in one request.

import useSWR, { mutate } from "swr";
import useSWRSubscription from "swr/subscription";
import { type Event, Kind, now, oldestFirst, tagValue } from "../relay/events";
import { me } from "../relay/session";
import { publish, queryStored, subscribe } from "../relay/socket";

const batchDelayMs = 50;
const pageSize = 500;

type Key = [name: "votes", channel: string, target: string];

/** The requests that wait for others to join them, by channel. */
const batches = new Map<string, { targets: Set<string>; votes: Promise<Event[]> }>();

async function loadBatch(channel: string, targets: Set<string>): Promise<Event[]> {
  await new Promise((resolve) => setTimeout(resolve, batchDelayMs));
  batches.delete(channel);
  return fetchVotes(channel, [...targets]);
}

/** Returns all votes on some posts or comments, in no particular order. */
export async function fetchVotes(channel: string, targets: string[]): Promise<Event[]> {
  if (targets.length === 0) return [];
  const filter = { kinds: [Kind.ForumVote], "#h": [channel], "#e": targets, limit: pageSize };
  const votes: Event[] = [];
  for (let page = await queryStored(filter); ; ) {
    votes.push(...page);
    const [oldest] = page.sort(oldestFirst);
    if (!oldest || page.length < pageSize) return votes;
    const next = { ...filter, until: oldest.created_at, before_id: oldest.id };
    page = await queryStored(next);
  }
}

async function loadVotes([, channel, target]: Key): Promise<Event[]> {
  const targets = batches.get(channel)?.targets ?? new Set();
  const votes = batches.get(channel)?.votes ?? loadBatch(channel, targets);
  batches.set(channel, { targets: targets.add(target), votes });
  return (await votes).filter((vote) => tagValue(vote, "e") === target).sort(oldestFirst);
}

function followVotes([, channel]: [string, string]) {
  const reloadAll = () => mutate((key) => Array.isArray(key) && key[0] === "votes" && key[1] === channel);
  return subscribe({
    filters: [{ kinds: [Kind.ForumVote, Kind.Deletion], "#h": [channel], limit: 0 }],
    onEvent: (event) =>
      event.kind === Kind.Deletion ? reloadAll() : mutate(["votes", channel, tagValue(event, "e")]),
    onStart: reloadAll,
  });
}

export type Direction = "+" | "-";

/** Returns the score that votes give their one target. Only each user's latest vote counts. */
export function scoreOf(votes: Event[]): number {
  const latest = [
    ...new Map(votes.toSorted(oldestFirst).map(({ pubkey, content }) => [pubkey, content])).values(),
  ];
  const count = (direction: Direction) => latest.filter((content) => content === direction).length;
  return count("+") - count("-");
}

/** Returns the score of a post or comment, and the user's own vote. */
export function useVotes(message: Event) {
  const channel = tagValue(message, "h");
  useSWRSubscription(["live votes", channel] as [string, string], followVotes);
  const key: Key = ["votes", channel, message.id];
  const votes = useSWR(key, loadVotes, { revalidateOnFocus: false }).data ?? [];
  const mine = votes.filter(({ pubkey }) => pubkey === me());
  const last = mine.at(-1);

  /** Casts a vote, or withdraws it if it is the user's current one. */
  const toggle = (direction: Direction) => {
    const scope = ["h", channel];
    if (last?.content === direction)
      return publish(Kind.Deletion, [scope, ...mine.map(({ id }) => ["e", id])]);
    return publish(
      Kind.ForumVote,
      [scope, ["e", message.id]],
      direction,
      Math.max(now(), (last?.created_at ?? 0) + 1),
    );
  };
  return { score: scoreOf(votes), mine: last?.content, toggle };
}
