import { Text, UnstyledButton } from "@mantine/core";
import { MessageSquare } from "lucide-react";
import { openProfile } from "../account/profile";
import { openConversationWith } from "../chat/channelDialogs";
import { me } from "../relay/session";
import { useCommunity } from "../state/community";
import { type Profile, useDirectory, useIsGuest, usePeople } from "../state/people";
import { IconButton, showError } from "../ui/actions";
import { humanize, plural } from "../ui/format";
import { Page } from "../ui/layout";
import { AgentBadge, Avatar } from "../ui/people";
import { Status } from "../ui/states";
import { Listing } from "./Listing";

/** The directory. A guest sees the people who share a channel with them. */
export default function People() {
  const roles = usePeople((people) => people.roles);
  const isGuest = useIsGuest();
  const membersOnly = useCommunity().data?.limitation?.restricted_writes && !isGuest;
  // Profiles outlive membership. An agent has access through its owner, whom its auth tag names.
  const isCurrent = ({ pubkey, event }: Profile) =>
    !membersOnly || pubkey in roles || event?.tags.some(([name]) => name === "auth");
  const people = useDirectory().filter((person) => person.event && isCurrent(person));
  return (
    <Page title="People" subtitle={plural(people.length, "person", "people")}>
      <Listing items={people}>
        {(person) => (
          <Row key={person.pubkey} person={person} role={roles[person.pubkey]} mayWrite={!isGuest} />
        )}
      </Listing>
    </Page>
  );
}

function Row({ person, role, mayWrite }: { person: Profile; role?: string; mayWrite: boolean }) {
  const { pubkey, name, about } = person;
  return (
    <li>
      <UnstyledButton className="listing-main" onClick={() => openProfile(pubkey)}>
        <Avatar pubkey={pubkey} presence />
        <div>
          <Text fw={600} truncate>
            <bdi>{name}</bdi>
          </Text>
          <Text c="dimmed" truncate>
            {about}
          </Text>
        </div>
      </UnstyledButton>
      <AgentBadge pubkey={pubkey} />
      {role && role !== "member" && <Status>{humanize(role)}</Status>}
      {pubkey === me() && <Status tone="info">You</Status>}
      {pubkey !== me() && mayWrite && (
        <IconButton
          icon={MessageSquare}
          label={`Message ${name}`}
          onClick={() => openConversationWith(pubkey).catch(showError)}
        />
      )}
    </li>
  );
}
