import { MultiSelect, NativeSelect, Textarea, TextInput } from "@mantine/core";
import { useState } from "react";
import { Kind } from "../relay/events";
import { api, reload } from "../relay/http";
import type { Agent } from "../relay/schema";
import { changeChannel, useChannels } from "../state/channels";
import { type Fields, openForm } from "../ui/actions";
import { PeopleField } from "../ui/PersonSelect";

/** Receives an agent with its runner credential, which the relay returns only once. */
export type OnToken = (agent: Agent) => void;

const split = (list: string) => (list ? list.split(",") : []);

const refresh = () => reload("GET /api/agents");

const audiences = [
  { value: "owner", label: "Only you" },
  { value: "some", label: "You and the people you choose" },
  { value: "anyone", label: "Every member, except guests" },
];

function audienceOf(agent?: Agent): string {
  if (agent?.anyone) return "anyone";
  return agent?.prompters?.length ? "some" : "owner";
}

function describeRisk(agent?: Agent): string {
  const inContainers =
    "They spend its tokens, and can run code in its containers. In its channels, they can read its code and push branches. With --allow-registries or --allow-host, they can copy that code out.";
  if (agent?.host.node_access) return `${inContainers} They can also connect to its Kubernetes nodes.`;
  if (agent?.host.sandboxed) return inContainers;
  if (agent?.host.program) {
    return "This agent has no sandbox. They can run code as you on its machine, and read your files and all its threads.";
  }
  return `${inContainers} With --sandbox none, they can run code as you.`;
}

function SettingsFields({ agent }: { agent?: Agent }) {
  const [audience, setAudience] = useState(audienceOf(agent));
  return (
    <>
      <TextInput name="name" label="Name" defaultValue={agent?.name} maxLength={80} required data-autofocus />
      <Textarea
        name="instructions"
        label="Instructions"
        description="The model gets them in every conversation. Whoever may prompt the agent can read them."
        placeholder="Run the tests before you push."
        defaultValue={agent?.instructions}
        rows={3}
      />
      <NativeSelect
        name="audience"
        label="Who may prompt it"
        description={describeRisk(agent)}
        data={audiences}
        value={audience}
        onChange={({ target }) => setAudience(target.value)}
      />
      {audience === "some" && <PeopleField initial={agent?.prompters ?? []} />}
      <TextInput
        name="budget"
        type="number"
        min={1}
        label="Daily budget"
        description="The model's tokens per UTC day, as its harness counts them."
        placeholder="No limit"
        defaultValue={agent?.daily_tokens || ""}
      />
    </>
  );
}

const readSettings = (field: Fields) => ({
  name: field("name"),
  instructions: field("instructions"),
  anyone: field("audience") === "anyone",
  prompters: split(field("people")),
  daily_tokens: Number(field("budget")),
});

/** A form field named "channels" whose value is a comma-separated list of the user's channels. */
function ChannelsField({ exclude = [] }: { exclude?: string[] }) {
  const [open, setOpen] = useState(false); // closed after each pick, because it covers the submit button
  const options = (useChannels().data ?? [])
    .filter(({ id, type, archived }) => type !== "direct" && !archived && !exclude.includes(id))
    .map(({ id, name }) => ({ value: id, label: `#${name}` }));
  return (
    <MultiSelect
      name="channels"
      label="Channels"
      description="It reads a private channel only when it is prompted there."
      placeholder="Search by name"
      nothingFoundMessage="No matches"
      data={options}
      dropdownOpened={open}
      onDropdownOpen={() => setOpen(true)}
      onDropdownClose={() => setOpen(false)}
      onChange={() => setOpen(false)}
      searchable
      hidePickedOptions
    />
  );
}

export function openAddAgent(onToken: OnToken) {
  openForm({
    title: "Add an agent",
    body: (
      <>
        <SettingsFields />
        <ChannelsField />
      </>
    ),
    submit: "Add agent",
    onSubmit: async (field) => {
      const body = { ...readSettings(field), channels: split(field("channels")) };
      onToken(await api("POST /api/agents", { body }));
      await refresh();
    },
  });
}

export function openSettings(agent: Agent) {
  openForm({
    title: `Settings of ${agent.name}`,
    body: <SettingsFields agent={agent} />,
    submit: "Save",
    onSubmit: (field) =>
      api("PUT /api/agents/{agent}", { path: { agent: agent.pubkey }, body: readSettings(field) }).then(
        refresh,
      ),
  });
}

export function openAddChannels({ name, pubkey, channels }: Agent) {
  openForm({
    title: `Add ${name} to channels`,
    body: <ChannelsField exclude={channels ?? []} />,
    submit: "Add",
    onSubmit: (field) => {
      if (!field("channels")) throw new Error("Select at least one channel.");
      const add = (id: string) => changeChannel(Kind.PutUser, ["h", id], ["p", pubkey], ["role", "bot"]);
      return Promise.all(split(field("channels")).map(add)).finally(refresh);
    },
  });
}

export const removeFromChannel = ({ pubkey }: Agent, channel: string) =>
  changeChannel(Kind.RemoveUser, ["h", channel], ["p", pubkey]).then(refresh);

export function confirmNewToken({ name, pubkey }: Agent, onToken: OnToken) {
  openForm({
    title: `Replace the token of ${name}?`,
    body: "The current token stops working. The agent is offline until you start it with the new command.",
    submit: "Replace token",
    destructive: true,
    onSubmit: async () => {
      onToken(await api("POST /api/agents/{agent}/token", { path: { agent: pubkey } }));
      await refresh();
    },
  });
}

export function confirmRevoke({ name, pubkey }: Agent) {
  openForm({
    title: `Revoke ${name}?`,
    body: "It stops working and loses all access. Its messages stay. This cannot be undone.",
    submit: "Revoke agent",
    destructive: true,
    onSubmit: () => api("DELETE /api/agents/{agent}", { path: { agent: pubkey } }).then(refresh),
  });
}
