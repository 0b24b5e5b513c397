import { Button, Group, MultiSelect, NativeSelect, Stack, Text, Textarea, TextInput } from "@mantine/core";
import { type PropsWithChildren, type SyntheticEvent, useState } from "react";
import { api, useApi } from "../relay/http";
import type { Access, Settings as Change, SettingsView } from "../relay/schema";
import { useChannels } from "../state/channels";
import { useCommunity } from "../state/community";
import { loadAccount } from "../state/notifications";
import { useMyRole } from "../state/people";
import { openForm, showError, showSuccess } from "../ui/actions";
import { formatDateTime, plural } from "../ui/format";
import { Heading, Page } from "../ui/layout";
import { Async } from "../ui/states";
import { useUnsavedGuard } from "../ui/useUnsavedGuard";
import { Declared } from "./Declared";
import { confirmationOf, type Edits, effectiveChange } from "./settingsChange";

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
    description:
      'If allowed, anyone can permanently erase all their messages and files, with "Delete account" in their menu or from another Nostr app. A closed community refuses by default.',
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
      <Async result={result}>{(settings) => <SettingsForm settings={settings} store={store} />}</Async>
    </Page>
  );
}

interface Props {
  settings: SettingsView;
  store(change: Change): Promise<void>;
}

function SettingsForm({ settings, store }: Props) {
  // Only edited fields are sent, so that saving does not undo a change that was made elsewhere.
  const [edits, setEdits] = useState<Edits>({});
  const [saving, setSaving] = useState(false);
  const isOwner = useMyRole() === "owner";
  const change = effectiveChange(settings, edits);
  const edited = Object.keys(change);
  useUnsavedGuard(edited.length > 0);
  const save = async () => {
    setSaving(true);
    await store(change).finally(() => setSaving(false));
    setEdits((latest) => (latest === edits ? {} : latest));
  };
  const submit = (event: SyntheticEvent) => {
    event.preventDefault();
    // A stored value can be outside the operator's later limits. It must not block other changes.
    const fields = [...event.currentTarget.querySelectorAll("input")].filter(({ name }) => name in change);
    if (edited.length === 0 || !fields.every((field) => field.reportValidity())) return;
    const confirmation = confirmationOf(settings, change);
    if (!confirmation) return void save().catch(showError);
    const body = confirmation.warnings.map((warning) => <Text key={warning}>{warning}</Text>);
    openForm({ ...confirmation, body, destructive: true, onSubmit: save });
  };
  const bind = (name: Name) => ({
    name,
    value: String(edits[name] ?? settings[name] ?? ""),
    onChange: ({ target }: { target: { value: string } }) => setEdits({ ...edits, [name]: target.value }),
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
    <Stack renderRoot={(props) => <form {...props} noValidate onSubmit={submit} />}>
      {!isOwner && <Text c="dimmed">Only an owner can change the settings that are grayed out.</Text>}
      <Section title="Community">
        <TextInput {...bind("name")} label="Name" required {...declared("name")} />
        <Textarea
          {...bind("description")}
          label="Description"
          description="Visible to anyone on the sign-in page."
          {...declared("description")}
        />
        <TextInput {...bind("icon")} type="url" label="Icon URL" description="Shown by other Nostr apps." />
      </Section>
      <Section title="Access">
        <NativeSelect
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
          {...bind("agents")}
          label="Members' agents"
          description="This applies while the community is closed."
          data={optionsOf(agentLabels)}
        />
      </Section>
      <Section title="Sessions">
        <TextInput
          {...bind("session_days")}
          type="number"
          label="Days until a device must sign in again"
          min={1}
          max={365}
          required
        />
        <TextInput
          {...bind("token_days")}
          type="number"
          label="Days until an API token or an assistant expires"
          description="Lowering it also shortens the existing ones, including SCIM tokens."
          min={1}
          max={365}
          required
        />
        <NativeSelect
          {...bind("key_export")}
          label="Export of keys that the relay holds"
          description="People need their key only for other Nostr clients. Revoking a session does not stop an exported key."
          data={optionsOf({ false: "Off", true: "Allowed and audited" })}
        />
      </Section>
      <Section title="New members">
        <DefaultChannels
          ids={change.default_channels ?? settings.default_channels ?? []}
          onChange={(ids) => setEdits({ ...edits, default_channels: ids })}
        />
      </Section>
      <Section title="Retention">
        <TextInput
          {...bind("retention_days")}
          type="number"
          label="Days to keep messages and files"
          description={describeRetentionLimits(settings)}
          value={edits.retention_days ?? (settings.retention_days || "")}
          placeholder="Forever"
          min={settings.min_retention_days || 1}
          max={settings.max_retention_days || maxRetentionDays}
          required={Boolean(settings.max_retention_days)}
        />
        <PendingRetention {...settings} />
      </Section>
      <Section title="Company policy">
        {policies.map(({ name, off, on, ...text }) => (
          <NativeSelect
            key={name}
            {...bind(name)}
            {...text}
            data={optionsOf(
              name === "legal_hold" && settings.legal_hold ? { true: on } : { false: off, true: on },
            )}
          />
        ))}
      </Section>
      <Section title="Files">
        <NativeSelect {...bind("downloads")} label="Downloads" data={optionsOf(downloadLabels)} />
        <NativeSelect {...bind("attachments")} label="Attachments" data={optionsOf(attachmentLabels)} />
      </Section>
      <Section title="Workflows">
        <NativeSelect
          {...bind("outgoing_webhooks")}
          label="Outgoing webhooks"
          description="Anyone who can create a channel can then make the relay send HTTP requests."
          data={optionsOf({ false: "Off", true: "On" })}
        />
      </Section>
      <Section title="Notifications">
        <NativeSelect
          {...bind("hide_notification_text")}
          label="Message text"
          description="Notifications appear on lock screens and in email. They always name the author and channel."
          data={optionsOf({ false: "Shown", true: "Hidden" })}
        />
      </Section>
      {edited.length > 0 && (
        <Group className="card save-bar" gap="xs">
          <Text flex={1}>{plural(edited.length, "unsaved change")}</Text>
          <Button variant="default" onClick={() => setEdits({})}>
            Discard
          </Button>
          <Button type="submit" loading={saving}>
            Save
          </Button>
        </Group>
      )}
    </Stack>
  );
}

function DefaultChannels({ ids, onChange }: { ids: string[]; onChange(ids: string[]): void }) {
  const open = (useChannels().data ?? []).filter(
    ({ type, archived, closed }) => type === "open" && !archived && !closed,
  );
  const labels = {
    ...Object.fromEntries(ids.map((id) => [id, "A channel that you are not in"])),
    ...Object.fromEntries(open.map(({ id, name }) => [id, `#${name}`])),
  };
  return (
    <MultiSelect
      label="Default channels"
      description="New members join these, except guests. Choose from the open channels that you are in."
      data={optionsOf(labels)}
      value={ids}
      onChange={onChange}
      maxValues={10}
      maw={480}
      searchable
      hidePickedOptions
    />
  );
}

function PendingRetention({ pending_retention: pending, retention_days: days = 0 }: SettingsView) {
  if (!pending) return null;
  const undo = pending.previous_days ? `enter ${pending.previous_days} again` : "empty the field";
  return (
    <Text size="sm" data-tone="warn">
      From {formatDateTime(pending.starts_at)}, history older than {plural(days, "day")} will be deleted
      permanently. To cancel that, an owner must {undo}.
    </Text>
  );
}

function describeRetentionLimits({ min_retention_days: min = 0, max_retention_days: max = 0 }: SettingsView) {
  const forever = "Leave it empty to keep everything.";
  if (max > 0) return `The relay's operator allows ${min || 1} to ${plural(max, "day")}.`;
  return min > 1 ? `The relay's operator requires at least ${plural(min, "day")}. ${forever}` : forever;
}

function Section({ title, children }: PropsWithChildren<{ title: string }>) {
  return (
    <Stack component="section" aria-label={title} className="card">
      <Heading>{title}</Heading>
      {children}
    </Stack>
  );
}
