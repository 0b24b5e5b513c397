// Votes on forum posts and comments (kind 45002). History does not include them, so the rows that are
// on screen load their own, in one request.

import useSWR, { mutate } from "swr";
import useSWRSubscription from "swr/subscription";
import { type Event, Kind, now, oldestFirst, tagValue } from "../relay/events";
import { isTransient } from "../relay/http";
import { paced } from "../relay/pace";
import { me } from "../relay/session";
import { publish, queryStored, subscribe } from "../relay/socket";
import { groupBy } from "./groupBy";
import { deletedBy } from "./timeline";

const batchDelayMs = 50;
const pageSize = 500;

type Key = [name: "votes", channel: string, target: string];

/** The load of one post's or comment's votes. */
interface Request {
  channel: string;
  target: string;
  /** The live events since the request began. */
  received: Event[];
  resolve(votes: Event[]): void;
  reject(error: unknown): void;
}

const pending = new Set<Request>();

async function loadChannel([channel, requests]: [string, Request[]]) {
  try {
    const votes = await fetchVotes(channel, [...new Set(requests.map(({ target }) => target))]);
    for (const { resolve } of requests) resolve(votes);
  } catch (error) {
    if (isTransient(error)) throw error; // the queue repeats it
    for (const { reject } of requests) reject(error);
  }
}

const loads = paced<Request>(
  (requests) => Promise.all([...groupBy(requests, ({ channel }) => channel)].map(loadChannel)),
  batchDelayMs,
);

/** Returns all votes on some posts or comments, in no particular order. */
export async function fetchVotes(channel: string, targets: string[]): Promise<Event[]> {
  if (targets.length === 0) return [];
  const filter = { kinds: [Kind.ForumVote], "#h": [channel], "#e": targets, limit: pageSize };
  const votes: Event[] = [];
  for (let page = await queryStored(filter); ;) {
    votes.push(...page);
    const [oldest] = page.sort(oldestFirst);
    if (!oldest || page.length < pageSize) return votes;
    const next = { ...filter, until: oldest.created_at, before_id: oldest.id };
    page = await queryStored(next);
  }
}

/** Applies votes and deletions to the votes on a target. The result is oldest first. */
function applyVotes(target: string, events: Event[]): Event[] {
  const deleted = new Set(events.flatMap(deletedBy));
  const votes = events.filter(
    (event) => event.kind === Kind.ForumVote && tagValue(event, "e") === target && !deleted.has(event.id),
  );
  return [...new Map(votes.map((vote) => [vote.id, vote])).values()].sort(oldestFirst);
}

function loadVotes([, channel, target]: Key): Promise<Event[]> {
  return new Promise((resolve, reject) => {
    const request: Request = {
      channel,
      target,
      received: [],
      resolve: (votes) => {
        pending.delete(request);
        resolve(applyVotes(target, [...votes, ...request.received]));
      },
      reject: (error) => {
        pending.delete(request);
        reject(error);
      },
    };
    pending.add(request);
    loads.add(request);
  });
}

function followVotes([, channel]: [string, string]) {
  const isVotes = (key: unknown): key is Key =>
    Array.isArray(key) && key[0] === "votes" && key[1] === channel;
  const receive = (event: Event) => {
    const loading = [...pending].filter((request) => request.channel === channel);
    for (const { received } of loading) received.push(event);
    const voted = event.kind === Kind.ForumVote ? tagValue(event, "e") : undefined;
    const deleted = deletedBy(event);
    const apply = (votes?: Event[]) =>
      votes &&
      (voted ? applyVotes(voted, [...votes, event]) : votes.filter(({ id }) => !deleted.includes(id)));
    // SWR discards a response if its key has changed meanwhile.
    const isAffected = (key: unknown) =>
      isVotes(key) && (!voted || key[2] === voted) && !loading.some(({ target }) => target === key[2]);
    void mutate(isAffected, apply, { revalidate: false });
  };
  return subscribe({
    filters: [{ kinds: [Kind.ForumVote, Kind.Deletion], "#h": [channel], limit: 0 }],
    onEvent: receive,
    onStart: () => mutate(isVotes),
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
