import { Select, Text, TextInput } from "@mantine/core";
import { parseKey } from "../account/revokeAgent";
import { Kind } from "../relay/events";
import { nonceTag } from "../relay/http";
import { publish } from "../relay/socket";
import { type Profile, useDirectory } from "../state/people";
import { openForm, showSuccess } from "../ui/actions";

/** Without a successor, the relay creates a key that the person receives through company sign-in. */
function transfer(old: string, successor?: string) {
  const tags = [["-"], ["p", old], ["transfer"], nonceTag()];
  return publish(Kind.ArchiveIdentity, successor ? [...tags, ["replaced-by", successor]] : tags);
}

export function openReplaceKey({ name, pubkey }: Profile) {
  openForm({
    title: `Replace the key of ${name}?`,
    body: (
      <>
        <Text>
          Use this if the key was lost or stolen. It stops working for good, and the new key gets its role,
          channels and direct messages. Each of those is told that you did this.
        </Text>
        <TextInput
          name="key"
          label="New public key"
          description="Ask them for it in person or in a call. Leave it empty if they use company sign-in, which will give them a new key."
          placeholder="npub1…"
          autoComplete="off"
          data-autofocus
        />
      </>
    ),
    submit: "Replace key",
    destructive: true,
    onSubmit: async (field) => {
      await transfer(pubkey, field("key") && parseKey(field("key")));
      showSuccess(`The key of ${name} was replaced.`);
    },
  });
}

function MemberField() {
  const options = useDirectory().map(({ pubkey, name }) => ({ value: pubkey, label: name }));
  return (
    <Select
      name="member"
      label="Member"
      placeholder="Search by name"
      nothingFoundMessage="No matches"
      data={options}
      limit={20}
      searchable
      required
    />
  );
}

export function openAssignAuthor({ name, pubkey }: Profile) {
  openForm({
    title: `Who is ${name}?`,
    body: (
      <>
        <Text>
          The member gets this author's messages, private channels and direct messages. Each of those is told
          that you did this. It cannot be undone, and a matching name proves nothing.
        </Text>
        <MemberField />
      </>
    ),
    submit: "Assign",
    onSubmit: async (field) => {
      if (!field("member")) throw new Error("Select a member.");
      await transfer(pubkey, field("member"));
    },
  });
}
