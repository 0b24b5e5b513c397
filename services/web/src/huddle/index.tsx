import type { PropsWithChildren } from "react";
import type { Channel } from "../state/channels";
import { useCommunity } from "../state/community";
import { Boundary } from "../ui/Boundary";
import { HuddleBar as Bar, HuddleButton as Button } from "./Huddle";

function IfEnabled({ children }: PropsWithChildren) {
  const enabled = useCommunity().data?.supported_extensions?.includes("huddle-audio");
  return enabled ? <Boundary fallback={null}>{children}</Boundary> : null;
}

/** Starts or joins the huddle of a channel. */
export const HuddleButton = ({ channel }: { channel: Channel }) => (
  <IfEnabled>
    <Button key={channel.id} channel={channel} />
  </IfEnabled>
);

/** An incoming call, and the participants and controls of the user's huddle, which continues on every screen. */
export const HuddleBar = () => (
  <IfEnabled>
    <Bar />
  </IfEnabled>
);
