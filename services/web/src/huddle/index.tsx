// The only part of huddles that is in the first download.

import { lazy, type PropsWithChildren, Suspense } from "react";
import type { Channel } from "../state/channels";
import { useCommunity } from "../state/community";

const Button = lazy(async () => ({ default: (await import("./Huddle")).HuddleButton }));
const Bar = lazy(async () => ({ default: (await import("./Huddle")).HuddleBar }));

function IfEnabled({ children }: PropsWithChildren) {
  const enabled = useCommunity().data?.supported_extensions?.includes("huddle-audio");
  return enabled ? <Suspense>{children}</Suspense> : null;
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
