import { Menu, TextInput } from "@mantine/core";
import { Ellipsis } from "lucide-react";
import { api } from "../relay/http";
import { IconButton, openForm, showSuccess } from "../ui/actions";

interface CommunityMenuProps {
  id: string;
  name: string;
  archived: boolean;
  onChange(): Promise<unknown>;
}

const ownerField = (
  <TextInput
    name="owner"
    label="Current owner's public key"
    description="The relay checks it, to guard against choosing the wrong community."
    placeholder="npub1…"
    required
    data-autofocus
  />
);

/** What an operator can do with one community. */
export function CommunityMenu({ id, name, archived, onChange }: CommunityMenuProps) {
  const verb = archived ? "Unarchive" : "Archive";
  const confirmArchive = () =>
    openForm({
      title: `${verb} ${name}?`,
      body: (
        <>
          {archived ? "Its members can connect again." : "Everyone will be disconnected. Its data is kept."}
          {ownerField}
        </>
      ),
      submit: `${verb} community`,
      destructive: !archived,
      onSubmit: async (field) => {
        await api(`POST /operator/communities/${archived ? "unarchive" : "archive"}`, {
          body: { community_id: id, owner_pubkey: field("owner") },
        });
        await onChange();
      },
    });
  const openTransfer = () =>
    openForm({
      title: `Transfer ${name}`,
      body: (
        <>
          {ownerField}
          <TextInput name="successor" label="New owner's public key" placeholder="npub1…" required />
        </>
      ),
      submit: "Transfer community",
      onSubmit: async (field) => {
        await api("POST /operator/communities/transfer", {
          body: {
            community_id: id,
            expected_owner_pubkey: field("owner"),
            new_owner_pubkey: field("successor"),
          },
        });
        await onChange();
        showSuccess(`${name} has a new owner.`);
      },
    });
  return (
    <Menu width={200}>
      <Menu.Target>
        <IconButton icon={Ellipsis} label={`Manage ${name}`} />
      </Menu.Target>
      <Menu.Dropdown>
        {!archived && <Menu.Item onClick={openTransfer}>Transfer ownership</Menu.Item>}
        <Menu.Item onClick={confirmArchive}>{verb}</Menu.Item>
      </Menu.Dropdown>
    </Menu>
  );
}
