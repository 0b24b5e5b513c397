// Each channel's notification level. The relay holds the levels. Buzz's apps keep mutes in an encrypted
// event that the relay cannot read, so the app copies mutes in both directions, and the later one wins.

import { useMemo } from "react";
import { channelFlag } from "./channelFlags";
import { type Level, loadAccount, preferences, savePreferences, useAccount } from "./notifications";

const mutes = channelFlag("channel-mutes", "muted");

export function levelOf(channel: string): Level {
  const { channels, updated_at } = preferences();
  const saved = (Object.hasOwn(channels, channel) && channels[channel]) || "default";
  if ((mutes.entries()[channel]?.updatedAt ?? 0) <= updated_at) return saved;
  if (mutes.get(channel)) return "none";
  return saved === "none" ? unmutedLevel(channel) : saved;
}

/** Returns the level that a muted channel had before. */
export function unmutedLevel(channel: string): Level {
  const { before_mute = {} } = preferences();
  return (Object.hasOwn(before_mute, channel) && before_mute[channel]) || "default";
}

/** Returns the levels that the relay does not have yet. */
function unsaved(): Record<string, Level> {
  const differs = (id: string) => levelOf(id) !== (preferences().channels[id] ?? "default");
  const changed = Object.keys(mutes.entries()).filter(differs);
  return Object.fromEntries(changed.map((id) => [id, levelOf(id)]));
}

/** Sets a channel's level on all of the user's devices. */
export async function setLevel(channel: string, level: Level) {
  await savePreferences({ channels: { ...unsaved(), [channel]: level } });
  // Some signers cannot encrypt the event.
  await mutes.set(channel, level === "none").catch(console.warn);
}

/** Loads the preferences, and gives the relay the mutes that another app has changed. */
export async function syncLevels() {
  if (!(await loadAccount())) return;
  const channels = unsaved();
  if (Object.keys(channels).length > 0) await savePreferences({ channels }).catch(console.warn);
}

/** Calls listener when an app has changed the mutes. */
export const onMutesChange = mutes.subscribe;

export function useLevel(channel: string): Level {
  mutes.useChanges();
  return useAccount(() => levelOf(channel));
}

/** Reports whether a channel is muted. It then raises no alerts, and only its mentions are counted. */
export const useMuted = (channel: string) => useLevel(channel) === "none";

export function useMutedChannels(): string[] {
  const entries = mutes.useChanges();
  const levels = useAccount(() => preferences().channels);
  return useMemo(
    () => Object.keys({ ...entries, ...levels }).filter((id) => levelOf(id) === "none"),
    [entries, levels],
  );
}
