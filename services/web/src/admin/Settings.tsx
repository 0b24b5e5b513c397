import { MultiSelect, NativeSelect, Stack, Text, Textarea, TextInput } from "@mantine/core";
import type { PropsWithChildren } from "react";
import { api, useApi } from "../relay/http";
import type { Access, Settings as Change, SettingsView } from "../relay/schema";
import { useChannels } from "../state/channels";
import { useCommunity } from "../state/community";
import { loadAccount } from "../state/notifications";
import { type Fields, Form, openForm, showSuccess } from "../ui/actions";
import { plural } from "../ui/format";
import { Heading, Page } from "../ui/layout";
import { Async } from "../ui/states";
import { Declared } from "./Declared";
import { confirmationOf, effectiveChange } from "./settingsChange";

type Name = keyof Change;

const accessLabels: Record<Access, string> = {
  closed: "Closed: members only",
  open: "Open: anyone can sign in",
  public: "Public: readable without signing in",
};

const agentLabels = { admit: "Admitted with their owner", refuse: "Must be added as members" };

const downloadLabels = {
  auto: "Members only if access is closed",
  members: "Members only",
  public: "Anyone with the link, except for private channels",
};

const attachmentLabels = { local: "Only files uploaded to this community", any: "Files on any server" };

const policies = [
  {
    name: "forbid_vanishing",
    label: "Erasing an account",
    description: "Some Nostr apps can ask the relay to erase all that a person has written.",
    off: "Allowed",
    on: "Refused",
  },
  {
    name: "legal_hold",
    label: "Legal hold",
    description: "Keeps deleted and edited text, and pauses retention. Only the relay's operator can end it.",
    off: "Off",
    on: "On",
  },
  {
    name: "provider_names",
    label: "People's names",
    description: "This applies to everyone who uses company sign-in.",
    off: "Chosen by each person",
    on: "From their company account",
  },
  {
    name: "provider_email",
    label: "Where email goes",
    description: "People without a company account may then get none.",
    off: "Any verified address",
    on: "Only the company account's address",
  },
] as const;

/** The relay's maximum, which applies if the operator has set none. */
const maxRetentionDays = 36_500;

const optionsOf = (labels: Record<string, string>) =>
  Object.entries(labels).map(([value, label]) => ({ value, label }));

export function Settings() {
  const result = useApi("GET /api/settings");
  const community = useCommunity();
  const store = async (body: Change) => {
    const saved = await api("PATCH /api/settings", { body });
    await result.mutate(saved, { revalidate: false });
    const { name, description, access } = saved;
    const limitation = { restricted_writes: access === "closed" };
    // Gateways cache the old values briefly.
    await community.mutate((info) => ({ ...info, name, description, limitation }), { revalidate: false });
    if ("hide_notification_text" in body) await loadAccount();
    showSuccess("Settings saved.");
  };
  return (
    <Page title="Settings">
      <Async result={result}>{(settings) => <Sections settings={settings} store={store} />}</Async>
    </Page>
  );
}

interface Props {
  settings: SettingsView;
  store(change: Change): Promise<void>;
}

function Sections(props: Props) {
  const { settings } = props;
  // The field shows a value that was changed elsewhere, so that saving does not restore the old one.
  const key = (name: Name) => `${name}=${settings[name]}`;
  const bind = (name: Name) => ({
    name,
    defaultValue: String(settings[name] ?? ""),
    disabled: !settings.editable.includes(name),
    maw: 480,
  });
  const declared = (name: Name) =>
    settings.declared?.includes(name) && { description: <Declared settings={settings} /> };
  const isAllowed = (access: string) =>
    access === settings.access || settings.allowed_access?.some((allowed) => allowed === access);
  const accessOptions = optionsOf(accessLabels).map((option) => ({
    ...option,
    disabled: !isAllowed(option.value),
  }));
  const refused = accessOptions.filter(({ disabled }) => disabled).map(({ value }) => value);
  return (
    <>
      <Section
        {...props}
        title="Community"
        submit="Save details"
        read={(field) => ({ name: field("name"), description: field("description"), icon: field("icon") })}
      >
        <TextInput key={key("name")} {...bind("name")} label="Name" required {...declared("name")} />
        <Textarea
          key={key("description")}
          {...bind("description")}
          label="Description"
          description="Visible to anyone on the sign-in page."
          {...declared("description")}
        />
        <TextInput
          key={key("icon")}
          {...bind("icon")}
          type="url"
          label="Icon URL"
          description="Shown by other Nostr apps."
        />
      </Section>
      <Section
        {...props}
        title="Access"
        submit="Save access"
        read={(field) => ({ access: field("access") as Access, agents: field("agents") })}
      >
        <NativeSelect
          key={key("access")}
          {...bind("access")}
          label="Who can use the community"
          description={
            refused.length > 0
              ? `Only the relay's operator can make it ${refused.join(" or ")}.`
              : "Closing it disconnects everyone who is not a member."
          }
          data={accessOptions}
          {...declared("access")}
        />
        <NativeSelect
          key={key("agents")}
          {...bind("agents")}
          label="Members' agents"
          description="This applies while the community is closed."
          data={optionsOf(agentLabels)}
        />
      </Section>
      <Section
        {...props}
        title="Sessions"
        submit="Save session settings"
        read={(field) => ({
          session_days: Number(field("session_days")),
          token_days: Number(field("token_days")),
          key_export: field("key_export") === "true",
        })}
      >
        <TextInput
          key={key("session_days")}
          {...bind("session_days")}
          type="number"
          label="Days until a device must sign in again"
          min={1}
          max={365}
          required
        />
        <TextInput
          key={key("token_days")}
          {...bind("token_days")}
          type="number"
          label="Days until an API token or an assistant expires"
          description="Lowering it also shortens the existing ones, including SCIM tokens."
          min={1}
          max={365}
          required
        />
        <NativeSelect
          key={key("key_export")}
          {...bind("key_export")}
          label="Export of keys that the relay holds"
          description="People need their key only for other Nostr clients. Revoking a session does not stop an exported key."
          data={optionsOf({ false: "Off", true: "Allowed and audited" })}
        />
      </Section>
      <Section
        {...props}
        title="New members"
        submit="Save default channels"
        read={(field) => ({ default_channels: field("default_channels").split(",").filter(Boolean) })}
      >
        <DefaultChannels key={key("default_channels")} ids={settings.default_channels ?? []} />
      </Section>
      <Section
        {...props}
        title="Retention"
        submit="Save retention"
        read={(field) => ({ retention_days: Number(field("retention_days")) })}
      >
        <TextInput
          key={key("retention_days")}
          {...bind("retention_days")}
          type="number"
          label="Days to keep messages and files"
          description={describeRetentionLimits(settings)}
          defaultValue={settings.retention_days || ""}
          placeholder="Forever"
          min={settings.min_retention_days || 1}
          max={settings.max_retention_days || maxRetentionDays}
          required={Boolean(settings.max_retention_days)}
        />
      </Section>
      <Section
        {...props}
        title="Company policy"
        submit="Save policy"
        read={(field) => Object.fromEntries(policies.map(({ name }) => [name, field(name) === "true"]))}
      >
        {policies.map(({ name, off, on, ...text }) => (
          <NativeSelect
            key={key(name)}
            {...bind(name)}
            {...text}
            data={optionsOf(
              name === "legal_hold" && settings.legal_hold ? { true: on } : { false: off, true: on },
            )}
          />
        ))}
      </Section>
      <Section
        {...props}
        title="Files"
        submit="Save file settings"
        read={(field) => ({ downloads: field("downloads"), attachments: field("attachments") })}
      >
        <NativeSelect
          key={key("downloads")}
          {...bind("downloads")}
          label="Downloads"
          data={optionsOf(downloadLabels)}
        />
        <NativeSelect
          key={key("attachments")}
          {...bind("attachments")}
          label="Attachments"
          data={optionsOf(attachmentLabels)}
        />
      </Section>
      <Section
        {...props}
        title="Workflows"
        submit="Save workflow settings"
        read={(field) => ({ outgoing_webhooks: field("outgoing_webhooks") === "true" })}
      >
        <NativeSelect
          key={key("outgoing_webhooks")}
          {...bind("outgoing_webhooks")}
          label="Outgoing webhooks"
          description="Anyone who can create a channel can then make the relay send HTTP requests."
          data={optionsOf({ false: "Off", true: "On" })}
        />
      </Section>
      <Section
        {...props}
        title="Notifications"
        submit="Save notification settings"
        read={(field) => ({ hide_notification_text: field("hide_notification_text") === "true" })}
      >
        <NativeSelect
          key={key("hide_notification_text")}
          {...bind("hide_notification_text")}
          label="Message text"
          description="Notifications appear on lock screens and in email. They always name the author and channel."
          data={optionsOf({ false: "Shown", true: "Hidden" })}
        />
      </Section>
      <Section
        {...props}
        title="Spam"
        submit="Save spam settings"
        read={(field) => ({ min_pow: Number(field("min_pow")) })}
      >
        <TextInput
          key={key("min_pow")}
          {...bind("min_pow")}
          type="number"
          label="Proof of work, in bits"
          description="Above 0, only apps that support NIP-13 can post. This web app does not."
          min={0}
          max={64}
          required
        />
      </Section>
    </>
  );
}

function DefaultChannels({ ids }: { ids: string[] }) {
  const open = (useChannels().data ?? []).filter(
    ({ type, archived, closed }) => type === "open" && !archived && !closed,
  );
  const labels = {
    ...Object.fromEntries(ids.map((id) => [id, "A channel that you are not in"])),
    ...Object.fromEntries(open.map(({ id, name }) => [id, `#${name}`])),
  };
  return (
    <MultiSelect
      name="default_channels"
      label="Default channels"
      description="New members join these, except guests. Choose from the open channels that you are in."
      data={optionsOf(labels)}
      defaultValue={ids}
      maxValues={10}
      maw={480}
      searchable
      hidePickedOptions
    />
  );
}

function describeRetentionLimits({ min_retention_days: min = 0, max_retention_days: max = 0 }: SettingsView) {
  const forever = "Leave it empty to keep everything.";
  if (max > 0) return `The relay's operator allows ${min || 1} to ${plural(max, "day")}.`;
  return min > 1 ? `The relay's operator requires at least ${plural(min, "day")}. ${forever}` : forever;
}

interface SectionProps extends Props, PropsWithChildren {
  title: string;
  submit: string;
  /** Returns the settings in the section's fields. */
  read(field: Fields): Change;
}

function Section({ settings, store, title, submit, read, children }: SectionProps) {
  const isEditable = Object.keys(read(() => "")).some((name) => settings.editable.includes(name));
  const save = (field: Fields) => {
    const change = effectiveChange(settings, read(field));
    const confirmation = confirmationOf(settings, change);
    if (!confirmation) return store(change);
    openForm({ ...confirmation, destructive: true, onSubmit: () => store(change) });
  };
  return (
    <Stack component="section" aria-label={title} className="card">
      <Heading>{title}</Heading>
      {isEditable ? (
        <Form submit={submit} button={{ mr: "auto" }} onSubmit={save}>
          {children}
        </Form>
      ) : (
        <>
          {children}
          <Text c="dimmed">Only an owner can change this.</Text>
        </>
      )}
    </Stack>
  );
}
