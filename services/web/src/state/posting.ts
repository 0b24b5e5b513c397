// What the app offers in a channel. The relay decides, by the rule in pkg/model/access.

import type { Channel } from "./channelState";

type Seat = Pick<Channel, "role" | "announcement" | "archived">;

/** The channel role guest only reads. So does a non-member of an announcement channel. */
export const onlyReads = ({ role, announcement }: Seat) => (role ? role === "guest" : Boolean(announcement));

export const mayPost = (channel: Seat) => !channel.archived && !onlyReads(channel);

export const mayReact = (channel: Seat) =>
  !channel.archived && (Boolean(channel.announcement) || !onlyReads(channel));
