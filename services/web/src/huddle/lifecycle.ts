// The events that start and end a huddle. See services/docs/reference/huddles.md.

import { useMemo } from "react";
import { Kind } from "../relay/events";
import { publish } from "../relay/socket";
import { useHuddles } from "../state/activity";
import { backingChannelTtl } from "../state/channels";
import { largestHuddle } from "../state/huddles";

/** Returns the huddle of the open channel. loaded is false until it is known whether there is one. */
export function useHuddle(channel: string) {
  const huddles = useHuddles((channels) => channels[channel]);
  return useMemo(() => ({ loaded: Boolean(huddles), huddle: huddles && largestHuddle(huddles) }), [huddles]);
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
    await announce(Kind.HuddleStarted, channel, id);
  } catch (error) {
    await publish(Kind.DeleteChannel, [["h", id]]).catch(() => {}); // otherwise the relay archives it
    throw error;
  }
  return id;
}

export const endHuddle = (channel: string, id: string) => announce(Kind.HuddleEnded, channel, id);
