import { Checkbox } from "@mantine/core";
import { useState } from "react";
import { t } from "../../i18n";
import { chunks } from "../../relay/batch";
import { Kind } from "../../relay/events";
import { api } from "../../relay/http";
import { me } from "../../relay/session";
import { type Channel, changeChannel } from "../../state/channels";

/** The relay's limit on the users in one command. */
const maxPerCommand = 100;

/** The checkbox of an announcement channel. For an existing channel, it also offers to convert the members. */
export function AnnouncementFields({ channel }: { channel?: Channel }) {
  const [announces, setAnnounces] = useState(Boolean(channel?.announcement));
  return (
    <>
      <Checkbox
        name="announcement"
        label={t("Announcement channel")}
        description={t("People who join can read and react. Its admins choose who can post.")}
        checked={announces}
        onChange={(event) => setAnnounces(event.currentTarget.checked)}
      />
      {channel && announces && (
        <Checkbox
          name="readers"
          ml="xl"
          label={t("Make its current members read-only")}
          description={t("Otherwise they can still post. This does not change you, owners, admins or bots.")}
        />
      )}
    </>
  );
}

/** Gives the role guest to all who have the role member, except the user and the community's bots. */
export async function makeReaders(channel: string) {
  const members: string[] = [];
  let cursor: string | undefined;
  do {
    const page = await api("GET /api/channels/{channel}/members", { path: { channel }, query: { cursor } });
    members.push(...page.users.filter(({ role }) => role === "member").map(({ pubkey }) => pubkey));
    cursor = page.next;
  } while (cursor);
  for (const pubkeys of chunks(members, maxPerCommand)) {
    const { names } = await api("POST /api/names", { body: { pubkeys } });
    const kept = [me(), ...names.filter(({ bot }) => bot).map(({ pubkey }) => pubkey)];
    const tags = pubkeys.filter((pubkey) => !kept.includes(pubkey)).map((pubkey) => ["p", pubkey]);
    if (tags.length > 0) await changeChannel(Kind.PutUser, ["h", channel], ["role", "guest"], ...tags);
  }
}
