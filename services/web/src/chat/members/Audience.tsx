import { Anchor, Text } from "@mantine/core";
import type { PropsWithChildren } from "react";
import { t, tRich } from "../../i18n";
import type { Channel } from "../../state/channels";
import { useCurrentStanding, useIsGuest, useProfiles } from "../../state/people";
import { Name } from "../../ui/people";
import { Series } from "../../ui/Series";
import { openChannelMembers } from "./ChannelMembers";

interface AudienceProps extends PropsWithChildren {
  channel: Channel;
  /** The screen also loads a page of the channel, which has its people's standing. */
  inPage?: boolean;
  /** The author of the message that the text replies to. */
  starter?: string;
}

/** Says above an editor that guests will read the text, or who will not. It omits the editor if nobody will. */
export function Audience({ channel, inPage, starter, children }: AudienceProps) {
  useCurrentStanding(channel.peers, { inPage });
  const peers = useProfiles(channel.peers);
  const starters = useProfiles(starter ? [starter] : []);
  const bot = [...starters, ...peers].find(({ shown }) => shown?.bot);
  const isGuest = useIsGuest();
  const left = peers.filter(({ shown }) => shown?.standing === "deactivated");
  const isAlone = left.length > 0 && left.length === peers.length;
  const hasGuests =
    peers.length > 0 ? peers.some(({ shown }) => shown?.standing === "guest") : channel.hasGuests;
  return (
    <>
      {left.length > 0 && (
        <Text c="dimmed" ta="center" p={isAlone ? "lg" : 4}>
          {tRich(
            "{count, plural, one {{names} is} other {{names} are}} deactivated, and cannot read messages.",
            {
              count: left.length,
              names: (
                <Series>
                  {left.map(({ pubkey }) => (
                    <Name key={pubkey} pubkey={pubkey} bare />
                  ))}
                </Series>
              ),
            },
          )}
        </Text>
      )}
      {bot && !isAlone && !channel.archived && (
        <Text size="xs" c="dimmed" px="xl" pb={4}>
          {tRich("{name} is a bot, and cannot read replies.", { name: <Name pubkey={bot.pubkey} bare /> })}
        </Text>
      )}
      {hasGuests && !isGuest && !channel.archived && (
        <Text size="xs" px="xl" pb={4}>
          <span data-tone="warn">{t("Guests can read this.")}</span>{" "}
          <Anchor component="button" inherit onClick={() => openChannelMembers(channel.id)}>
            {t("See who")}
          </Anchor>
        </Text>
      )}
      {!isAlone && children}
    </>
  );
}
