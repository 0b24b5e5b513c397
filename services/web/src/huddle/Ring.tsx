// Rings while someone calls the user, which is a huddle that starts in one of their conversations.

import { Button } from "@mantine/core";
import { Phone, PhoneOff } from "lucide-react";
import { useEffect, useEffectEvent, useState } from "react";
import { navigate } from "wouter/use-hash-location";
import { t, tContext, tRich } from "../i18n";
import { isEnabled } from "../notifications/device";
import { chime } from "../notifications/sound";
import { type Event, Kind, now, tagValue } from "../relay/events";
import { me } from "../relay/session";
import { attentionIn } from "../state/attention";
import { channelPath } from "../state/channels";
import { onChannelEvent } from "../state/messages";
import { isSilent, preferences, useAccount } from "../state/notifications";
import { huddleOf } from "../state/timeline";
import { showError } from "../ui/actions";
import { ClickGuard } from "../ui/ClickGuard";
import { Avatar, Name } from "../ui/people";
import { join, useCall } from "./call";
import { decline, declines } from "./decline";

/** How long a call rings. An older one, as after a reconnect, does not start ringing. */
const ringSeconds = 45;
const repeatMs = 2500;
const tune = [880, 660, 880, 660];

function rings(event: Event): boolean {
  const channel = tagValue(event, "h");
  return (
    event.kind === Kind.HuddleStarted &&
    event.pubkey !== me() &&
    now() - event.created_at < ringSeconds &&
    attentionIn({ channel, unread: 1, mentions: 0 }) > 0
  );
}

/** Reports whether an event ends a call, or shows that the user has answered or declined it on any device. */
function stops(event: Event, call: Event): boolean {
  if (declines(event, call)) return event.pubkey === me();
  const isAnswer = event.kind === Kind.HuddleJoined && tagValue(event, "p") === me();
  return (event.kind === Kind.HuddleEnded || isAnswer) && huddleOf(event) === huddleOf(call);
}

export function Ring() {
  const [calls, setCalls] = useState<Event[]>([]);
  useEffect(
    () =>
      onChannelEvent((event) =>
        setCalls((calls) => {
          const isNew = rings(event);
          const isOver = (call: Event) =>
            isNew ? tagValue(call, "h") === tagValue(event, "h") : stops(event, call);
          if (!isNew && !calls.some(isOver)) return calls;
          return [...calls.filter((call) => !isOver(call)), ...(isNew ? [event] : [])];
        }),
      ),
    [],
  );
  return calls.map((call, index) => (
    <Call
      key={call.id}
      call={call}
      chimes={index === 0}
      onEnd={() => setCalls((all) => all.filter(({ id }) => id !== call.id))}
    />
  ));
}

function Call({ call, chimes, onEnd }: { call: Event; chimes: boolean; onEnd(): void }) {
  // The call's alert reloads the preferences, which can end a pause.
  const silent = useAccount(() => isSilent(preferences(), now()));
  const channel = tagValue(call, "h");
  const answered = useCall((current) => current.channel === channel);
  const end = useEffectEvent(onEnd);
  useEffect(() => {
    const timeout = setTimeout(() => end(), answered ? 0 : ringSeconds * 1000);
    return () => clearTimeout(timeout);
  }, [answered]);
  useEffect(() => {
    if (!chimes || answered) return;
    const play = () => !isSilent(preferences(), now()) && isEnabled("sound") && chime(tune);
    play();
    const repeat = setInterval(play, repeatMs);
    return () => clearInterval(repeat);
  }, [chimes, answered]);
  if (answered || silent) return null;
  const refuse = () => {
    onEnd();
    decline(call).catch(showError);
  };
  const answer = () => {
    navigate(channelPath(channel));
    void join(channel, () => huddleOf(call));
  };
  return (
    <section className="huddle" aria-label={t("Incoming call")}>
      <Avatar pubkey={call.pubkey} size={28} />
      <p className="huddle-caller" role="alert">
        {tRich("{name} is calling", { name: <Name pubkey={call.pubkey} /> })}
      </p>
      <ClickGuard>
        <Button size="xs" leftSection={<Phone />} onClick={answer}>
          {tContext("a call", "Answer")}
        </Button>
      </ClickGuard>
      <ClickGuard>
        <Button size="xs" variant="default" leftSection={<PhoneOff />} onClick={refuse}>
          {tContext("a call", "Decline")}
        </Button>
      </ClickGuard>
    </section>
  );
}
