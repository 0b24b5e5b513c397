import { Checkbox, TextInput } from "@mantine/core";
import { useState } from "react";
import { navigate } from "wouter/use-hash-location";
import { t, tContext } from "../../i18n";
import { Kind } from "../../relay/events";
import { me } from "../../relay/session";
import { type Channel, changeChannel, channelPath, openConversation } from "../../state/channels";
import { searchPath } from "../../state/links";
import { hasOtherOwner, membersOf, useMembers } from "../../state/members";
import { profileOf } from "../../state/people";
import { type Fields, openForm } from "../../ui/actions";
import { PeopleField, PersonSelect } from "../../ui/PersonSelect";
import { peopleTags } from "../../ui/people";
import { AnnouncementFields, makeReaders } from "./announcements";

/** Has the relay refuse a name that another channel has, if the user can see that channel. */
const nameTags = (name: string) => [["name", name], ["unique_name"]];

const joinRole = (field: Fields) => (field("announcement") ? "guest" : "member");

const privateField = (checked: boolean, onChange?: (checked: boolean) => void) => (
  <Checkbox
    name="private"
    label={t("Private")}
    description={t("Only people who are added can see it.")}
    defaultChecked={checked}
    onChange={(event) => onChange?.(event.currentTarget.checked)}
  />
);

export function openCreateChannel() {
  openForm({
    title: t("New channel"),
    body: (
      <>
        <TextInput
          name="name"
          label={tContext("of a thing", "Name")}
          placeholder={tContext("example of a channel name", "general")}
          maxLength={80}
          required
          data-autofocus
        />
        <TextInput name="about" label={t("Description")} placeholder={t("What is it for?")} />
        {privateField(false)}
        <AnnouncementFields />
        <Checkbox
          name="forum"
          label={t("Forum")}
          description={t("For titled posts with votes, instead of a chat.")}
        />
      </>
    ),
    submit: t("Create channel"),
    onSubmit: async (field) => {
      const visibility = field("private") ? "private" : "public";
      const id = await changeChannel(
        Kind.CreateChannel,
        ...nameTags(field("name")),
        ["about", field("about")],
        ["channel_type", field("forum") ? "forum" : "stream"],
        ["join_role", joinRole(field)],
        [visibility],
      );
      navigate(channelPath(id));
    },
  });
}

/** Shows the conversation with one person, after creating it if necessary. */
export async function openConversationWith(pubkey: string) {
  navigate(channelPath(await openConversation([pubkey])));
}

/** Returns the search operator for one channel or conversation. */
export function inOperator({ id, name, type, peers }: Channel): string {
  const label = peers[0] ? `@${profileOf(peers[0]).name}` : `#${name}`;
  const hasName = type !== "direct" || peers.length === 1;
  const value = !hasName || /\p{Quotation_Mark}/u.test(label) ? id : label;
  return `in:${/\s/.test(value) ? `"${value}"` : value}`;
}

/** Opens the search with an operator for one channel or conversation, followed by text. */
export const searchIn = (channel: Channel, text = "") =>
  navigate(searchPath(`${inOperator(channel)} ${text}`));

export function openNewConversation() {
  openForm({
    title: t("New direct message"),
    body: <PeopleField exclude={[]} />,
    submit: tContext("a conversation", "Start"),
    onSubmit: async (field) =>
      navigate(channelPath(await openConversation(peopleTags(field("people")).map(([, key = ""]) => key)))),
  });
}

/** The checkbox of a private channel. Clearing it shows a second one, which the form then requires. */
function StaysPrivateField({ channel }: { channel: Channel }) {
  const [publishes, setPublishes] = useState(false);
  return (
    <>
      {privateField(true, (checked) => setPublishes(!checked))}
      {publishes && (
        <Checkbox
          label={t("Make #{channel} and its whole history public", { channel: channel.name })}
          description={t(
            "Everyone in the community except guests will be able to read all of its messages, files and repositories. Making it private again cannot take back what they have read.",
          )}
          color="red.9"
          required
        />
      )}
    </>
  );
}

/** Any member who posts can set the topic. Managers get the other settings too. */
export function openEditChannel(channel: Channel, manages: boolean) {
  const isPrivate = channel.type === "private";
  const topic = channel.topic === channel.about ? "" : channel.topic;
  openForm({
    title: t("Edit channel"),
    body: (
      <>
        {manages && (
          <TextInput
            name="name"
            label={tContext("of a thing", "Name")}
            defaultValue={channel.name}
            maxLength={80}
            required
          />
        )}
        <TextInput
          name="topic"
          label={tContext("of a channel", "Topic")}
          defaultValue={topic}
          data-autofocus
        />
        {manages && <TextInput name="about" label={t("Description")} defaultValue={channel.about} />}
        {manages && (isPrivate ? <StaysPrivateField channel={channel} /> : privateField(false))}
        {manages && <AnnouncementFields channel={channel} />}
      </>
    ),
    submit: t("Save"),
    onSubmit: async (field) => {
      // An unchanged field would undo what someone else has saved since the dialog opened.
      const tags = field("topic") === topic.trim() ? [] : [["topic", field("topic")]];
      if (manages) {
        if (field("about") !== channel.about.trim()) tags.push(["about", field("about")]);
        if (field("name") !== channel.name.trim()) tags.push(...nameTags(field("name")));
        if (Boolean(field("private")) !== isPrivate) tags.push([isPrivate ? "public" : "private"]);
        if (Boolean(field("announcement")) !== Boolean(channel.announcement))
          tags.push(["join_role", joinRole(field)]);
      }
      if (tags.length > 0) await changeChannel(Kind.EditMetadata, ["h", channel.id], ...tags);
      if (field("readers")) await makeReaders(channel.id);
    },
  });
}

export const setChannelRole = (channel: Channel, pubkey: string, role: string) =>
  changeChannel(Kind.PutUser, ["h", channel.id], ["p", pubkey], ["role", role]);

/** A channel needs an owner, so its last owner hands it over or, if alone, archives it. */
export async function confirmLeave(channel: Channel) {
  const source = membersOf(channel.id);
  const members = channel.role === "owner" ? (await source.load({ q: "" })).items : undefined;
  if (members?.length === 1) return confirmArchive(channel, { isOnlyMember: true });
  const needsSuccessor = members && !hasOtherOwner(members);
  openForm({
    title: t("Leave #{channel}?", { channel: channel.name }),
    body: (
      <>
        {channel.type === "open" ? t("You can still read it.") : t("To return, a member must add you again.")}
        {needsSuccessor && (
          <PersonSelect
            name="successor"
            label={t("New owner")}
            description={t("You are the only owner, so someone must take over.")}
            source={source}
            exclude={[me()]}
            required
          />
        )}
      </>
    ),
    submit: t("Leave channel"),
    destructive: true,
    onSubmit: async (field) => {
      if (needsSuccessor && !field("successor")) throw new Error(t("Select a new owner."));
      if (needsSuccessor) await setChannelRole(channel, field("successor"), "owner");
      await changeChannel(Kind.LeaveRequest, ["h", channel.id]);
      if (channel.type === "private") navigate("/");
    },
  });
}

export const setArchived = (channel: Channel, archived: boolean) =>
  changeChannel(Kind.EditMetadata, ["h", channel.id], ["archived", String(archived)]);

export function confirmArchive(channel: Channel, { isOnlyMember = false } = {}) {
  openForm({
    title: t("Archive #{channel}?", { channel: channel.name }),
    body: isOnlyMember
      ? t(
          "You are its only member, so you cannot leave it. Nobody can post in an archived channel. Its messages stay readable, and you can unarchive it.",
        )
      : t("Nobody can post in an archived channel. Its messages stay readable, and you can unarchive it."),
    submit: t("Archive channel"),
    onSubmit: () => setArchived(channel, true),
  });
}

export function confirmDeleteChannel(channel: Channel) {
  openForm({
    title: t("Delete #{channel}?", { channel: channel.name }),
    body: (
      <>
        {t(
          "Its messages and workflows will be deleted for everyone. Only the server's operator can restore them, and only for 30 days.",
        )}
        <TextInput
          name="name"
          label={t("Type the channel's name to confirm")}
          autoComplete="off"
          required
          data-autofocus
        />
      </>
    ),
    submit: t("Delete channel"),
    destructive: true,
    onSubmit: async (field) => {
      if (field("name").replace(/^#/, "") !== channel.name) throw new Error(t("The name does not match."));
      await changeChannel(Kind.DeleteChannel, ["h", channel.id]);
      navigate("/");
    },
  });
}

/** A large channel's later members are offered too. Adding a member again changes nothing. */
function NewMembersField({ channel }: { channel: string }) {
  return <PeopleField exclude={useMembers(channel).data?.map(({ pubkey }) => pubkey)} />;
}

export function openAddPeople(channel: Channel) {
  openForm({
    title: t("Add people to #{channel}", { channel: channel.name }),
    body: <NewMembersField channel={channel.id} />,
    submit: t("Add"),
    onSubmit: (field) =>
      Promise.all(
        peopleTags(field("people")).map((tag) => changeChannel(Kind.PutUser, ["h", channel.id], tag)),
      ),
  });
}
