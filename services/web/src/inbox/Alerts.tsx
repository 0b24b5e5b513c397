// Tells the user about unread messages while they are looking elsewhere.

import { useEffect, useEffectEvent } from "react";
import { navigate } from "wouter/use-hash-location";
import { create } from "zustand";
import { useChannelLabel } from "../chat/ChannelLabel";
import { refreshPreferences } from "../notifications";
import { isActive } from "../notifications/activity";
import { isEnabled } from "../notifications/device";
import { hasPush, permission } from "../notifications/push";
import { type Event, Kind, now, parseObject, webhookName } from "../relay/events";
import { joinedChannels } from "../state/channels";
import { contextPath } from "../state/links";
import { levelOf, useMutedChannels } from "../state/mute";
import { hasKeyword, isSilent, preferences, useAccount } from "../state/notifications";
import { useProfile } from "../state/people";
import type { Arrival } from "../state/readState";
import { total, unreadIn, useUnreadScopes } from "../state/unread";
import { setAttention } from "../ui/attention";
import { inboxCount } from "./counts";

/** A message that is read within this time, on any device, raises no alert. */
const graceMs = 2000;
/** Keeps the title still when a message is read as it arrives. */
const titleDelayMs = 200;
const maxBodyLength = 200;

interface Pending {
  event: Event;
  arrival: Arrival;
}

/** The alerts in their grace period. A new alert replaces the one for the same channel or thread. */
const usePending = create<{ alerts: Pending[] }>(() => ({ alerts: [] }));

const isDirect = (id: string) =>
  joinedChannels().some((channel) => channel.id === id && channel.type === "direct");

/** Applies the preferences that the relay applies to push. */
function isWanted(event: Event, { channel, thread, mention }: Arrival): boolean {
  const level = levelOf(channel);
  if (level === "none" || isSilent(preferences(), now())) return false;
  if (mention || thread || level === "all" || (level === "default" && isDirect(channel))) return true;
  return event.kind !== Kind.ApprovalRequested && hasKeyword(event.content, preferences().keywords);
}

/** Schedules an alert for a new unread message, if it is meant for the user and push will not show it. */
export function queueAlert(event: Event, arrival: Arrival) {
  if (!isWanted(event, arrival) || (hasPush() && !isActive())) return;
  refreshPreferences(); // another device may have paused notifications
  const others = usePending.getState().alerts.filter((alert) => alert.arrival.key !== arrival.key);
  usePending.setState({ alerts: [...others, { event, arrival }] });
}

let audio: AudioContext | undefined;
let chimedAt = Number.NEGATIVE_INFINITY;

/** Plays two notes. Browsers allow no sound until the user has interacted with the page. */
function chime() {
  if (performance.now() - chimedAt < graceMs || navigator.userActivation?.hasBeenActive === false) return;
  chimedAt = performance.now();
  audio ??= new AudioContext();
  audio.resume().catch(console.warn);
  for (const [i, frequency] of [660, 880].entries()) {
    const start = audio.currentTime + i * 0.11;
    const note = new OscillatorNode(audio, { frequency });
    const volume = new GainNode(audio, { gain: 0.12 });
    volume.gain.setTargetAtTime(0, start, 0.08);
    note.connect(volume).connect(audio.destination);
    note.start(start);
    note.stop(start + 0.6);
  }
}

function notify(title: string, { event, arrival }: Pending) {
  const text =
    event.kind === Kind.ApprovalRequested
      ? `Approval needed: ${parseObject(event.content).message}`
      : event.content;
  try {
    // Tabs share the tag, so they show one notification between them.
    const notification = new Notification(title, {
      body: useAccount.getState().data?.hide_text ? "New message" : text.slice(0, maxBodyLength),
      tag: arrival.id,
      silent: true,
    });
    notification.onclick = () => {
      focus();
      navigate(contextPath(event));
      notification.close();
    };
  } catch (error) {
    console.warn(error); // phones allow notifications only from a service worker
  }
}

/** It is a component so that the names load during the grace period. */
function Alert({ event, arrival }: Pending) {
  const { name } = useProfile(event.pubkey);
  const author = webhookName(event) ? `${webhookName(event)} (bot)` : name;
  const place = useChannelLabel(arrival.channel);
  const raise = useEffectEvent(() => {
    usePending.setState(({ alerts }) => ({ alerts: alerts.filter((alert) => alert.arrival !== arrival) }));
    const unread = unreadIn(arrival);
    if (!isWanted(event, arrival)) return;
    if (!unread || (arrival.mention && !unread.mentionIds.includes(arrival.id))) return;
    if (isEnabled("sound")) chime();
    if (isEnabled("desktop") && permission() === "granted")
      notify(place === author ? author : `${author} in ${place}`, { event, arrival });
  });
  useEffect(() => {
    const timer = setTimeout(raise, graceMs);
    return () => clearTimeout(timer);
  }, []);
  return null;
}

/** Keeps the title and icon up to date, and raises the queued alerts. It renders nothing. */
export function Alerts() {
  const muted = useMutedChannels();
  const attention = useUnreadScopes((scopes) => {
    const count = total(scopes, (scope) => {
      const isMuted = muted.includes(scope.channel);
      return isDirect(scope.channel) && !isMuted ? scope.unread : inboxCount(scope, isMuted);
    });
    const isListed = (id: string) =>
      joinedChannels().some((channel) => channel.id === id && !channel.archived);
    return {
      count,
      unread: count > 0 || scopes.some(({ channel }) => isListed(channel) && !muted.includes(channel)),
    };
  });
  useEffect(() => {
    const timer = setTimeout(() => setAttention(attention).catch(console.warn), titleDelayMs);
    return () => clearTimeout(timer);
  }, [attention]);
  return usePending().alerts.map((alert) => <Alert key={alert.arrival.id} {...alert} />);
}
