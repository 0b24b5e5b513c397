// The events that start and end a huddle. See services/docs/reference/huddles.md.

import { useMemo } from "react";
import { type Event, Kind, parseObject, tagValue } from "../relay/events";
import { publish } from "../relay/socket";
import { useHuddleEvents } from "../state/activity";
import { backingChannelTtl } from "../state/channels";

const { HuddleStarted: Started, HuddleJoined: Joined, HuddleLeft: Left, HuddleEnded: Ended } = Kind;

export interface Huddle {
  /** The ID of the backing channel. */
  id: string;
  /** The distinct public keys in the room. */
  participants: string[];
}

const contentOf = (event: Event) =>
  parseObject<{ ephemeral_channel_id: string; admission_id: string }>(event.content);

/** Returns the huddle in progress that has the most participants. The order of events does not matter. */
function currentHuddle(events: Event[]): Huddle | undefined {
  const ofKind = (kind: number) => events.filter((event) => event.kind === kind);
  const idOf = (event: Event) => contentOf(event).ephemeral_channel_id;
  const ended = new Set(ofKind(Ended).map(idOf));
  const left = new Set(ofKind(Left).map((event) => contentOf(event).admission_id));
  const present = ofKind(Joined).filter((event) => !left.has(contentOf(event).admission_id));
  const keysIn = (id: string) =>
    present.filter((event) => idOf(event) === id).map((event) => tagValue(event, "p"));
  return [...new Set([...ofKind(Started), ...present].map(idOf))]
    .filter((id): id is string => typeof id === "string" && !ended.has(id))
    .map((id) => ({ id, participants: [...new Set(keysIn(id))] }))
    .sort((a, b) => b.participants.length - a.participants.length || a.id.localeCompare(b.id))[0];
}

/** Returns the huddle of the open channel. loaded is false until it is known whether there is one. */
export function useHuddle(channel: string) {
  const events = useHuddleEvents((channels) => channels[channel]);
  return useMemo(() => ({ loaded: Boolean(events), huddle: events && currentHuddle(events) }), [events]);
}

const announce = (kind: number, channel: string, id: string) =>
  publish(kind, [["h", channel]], JSON.stringify({ ephemeral_channel_id: id }));

/** Starts a huddle in a channel and returns its ID. */
export async function startHuddle(channel: string): Promise<string> {
  const id = crypto.randomUUID();
  await publish(Kind.CreateChannel, [
    ["h", id],
    ["name", `huddle-${id.slice(0, 8)}`],
    ["visibility", "private"],
    ["ttl", backingChannelTtl],
  ]);
  try {
    await announce(Started, channel, id);
  } catch (error) {
    await publish(Kind.DeleteChannel, [["h", id]]).catch(() => {}); // otherwise the relay archives it
    throw error;
  }
  return id;
}

export const endHuddle = (channel: string, id: string) => announce(Ended, channel, id);
