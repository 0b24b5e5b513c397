import "./huddle.css";
import { Button, Loader } from "@mantine/core";
import { Headphones, Mic, MicOff, PhoneOff } from "lucide-react";
import { useEffect, useRef } from "react";
import { Link } from "wouter";
import { t, tContext } from "../i18n";
import { type Channel, channelPath, useChannel, useChannelName } from "../state/channels";
import { useMyRole } from "../state/people";
import { mayPost } from "../state/posting";
import { IconButton } from "../ui/actions";
import { Boundary } from "../ui/Boundary";
import { Avatar, Name, useNamesTooltip } from "../ui/people";
import { join, leave, setMuted, showControls, useCall } from "./call";
import { watchDeclines } from "./decline";
import { useHuddle } from "./lifecycle";
import { Ring } from "./Ring";

export function HuddleButton({ channel }: { channel: Channel }) {
  const { loaded, huddle } = useHuddle(channel.id);
  const inHuddle = useCall((call) => call.channel === channel.id);
  const isGuest = useMyRole() === "guest";
  const participants = huddle?.participants ?? [];
  const tooltip = useNamesTooltip(participants);
  const latest = useRef(huddle);
  useEffect(() => {
    latest.current = huddle;
  }, [huddle]);
  if (!loaded || inHuddle || !mayPost(channel) || (channel.restricted && !channel.joined)) return null;
  const onClick = () => join(channel.id, () => latest.current?.id);
  if (!huddle)
    return isGuest ? null : <IconButton icon={Headphones} label={t("Start huddle")} onClick={onClick} />;
  return (
    <Button
      size="xs"
      variant="default"
      className="huddle-join"
      leftSection={<Headphones />}
      aria-label={t("Join huddle")}
      {...tooltip}
      onClick={onClick}
    >
      {t("Join")}
      {participants.length > 0 && ` · ${participants.length}`}
    </Button>
  );
}

/** Only the buttons are outside the boundaries, so that no other failure can remove them. */
export function HuddleBar() {
  const channel = useCall((call) => call.channel);
  const muted = useCall((call) => call.muted);
  useEffect(showControls, []);
  useEffect(watchDeclines, []);
  return (
    <>
      <Boundary fallback={null}>
        <Ring />
      </Boundary>
      {channel && (
        <section className="huddle" aria-label={t("Huddle")}>
          <Boundary fallback={<p className="huddle-people">{t("You are in a huddle.")}</p>}>
            <Room channel={channel} />
          </Boundary>
          <Button
            size="xs"
            variant="default"
            leftSection={muted ? <MicOff /> : <Mic />}
            onClick={() => setMuted(!muted)}
          >
            {muted ? tContext("microphone", "Unmute") : tContext("microphone", "Mute")}
          </Button>
          <Button
            size="xs"
            color="red.9"
            leftSection={<PhoneOff />}
            aria-label={t("Leave huddle")}
            onClick={leave}
          >
            {tContext("a huddle", "Leave")}
          </Button>
        </section>
      )}
    </>
  );
}

function Room({ channel }: { channel: string }) {
  const { participants, speaking } = useCall();
  const parent = useChannel(channel);
  const name = useChannelName(parent);
  const isDirect = parent?.type === "direct";
  return (
    <>
      <Link className="huddle-channel" href={channelPath(channel)}>
        <Headphones />
        <bdi>{isDirect ? t("Call with {name}", { name }) : name}</bdi>
      </Link>
      {participants.length === 0 ? (
        <p className="huddle-people" role="status">
          <Loader size={14} /> {t("Connecting…")}
        </p>
      ) : (
        <ul className="huddle-people" aria-label={t("Participants")}>
          {participants.map((pubkey) => (
            <li key={pubkey} data-speaking={Boolean(speaking[pubkey])}>
              <Avatar pubkey={pubkey} size={22} />
              <Name pubkey={pubkey} />
            </li>
          ))}
        </ul>
      )}
    </>
  );
}
