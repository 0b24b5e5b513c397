import { useMemo } from "react";
import { channelFlag } from "./channelFlags";

const mutes = channelFlag("channel-mutes", "muted");

/** Reports whether a channel is muted. It then raises no alerts, and only its mentions are counted. */
export const useMuted = mutes.use;

/** Mutes or unmutes a channel on all of the user's devices. */
export const setMuted = mutes.set;

export function useMutedChannels(): string[] {
  const entries = mutes.useChanges();
  return useMemo(() => Object.keys(entries).filter(mutes.get), [entries]);
}
