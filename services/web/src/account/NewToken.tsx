import { Checkbox, MultiSelect, NativeSelect, Stack, Text, TextInput } from "@mantine/core";
import { useState } from "react";
import { joinNames, t, tContext } from "../i18n";
import { api, reload, useApi } from "../relay/http";
import type { Token } from "../relay/schema";
import { useChannels } from "../state/channels";
import { isManager, useMyRole } from "../state/people";
import { CopyField, type Fields, Form, openDialog } from "../ui/actions";
import { formatDateTime } from "../ui/format";
import { Async } from "../ui/states";

const scopeLabels = (): Record<string, string> => ({
  "messages:read": t("Read and search messages"),
  "messages:write": t("Post messages"),
  "files:read": t("Open files"),
  "files:write": t("Upload files, and delete yours"),
  "repos:read": t("Fetch repositories"),
  "repos:write": t("Push to repositories"),
  "workflows:read": t("Read workflow runs"),
  "audit:read": t("Read the audit log"),
  scim: t("Provisioning with SCIM"),
});

const allowsChannels = (scope: string) => /^(messages|files|repos):/.test(scope);

/** Says what a token or an assistant may do. */
export function describeScopes({ scopes, channels = [] }: Token): string {
  const access = joinNames(scopes.map((scope) => scopeLabels()[scope] ?? scope));
  if (channels.length === 0) return access;
  return t("{access} (in {count, plural, one {# channel} other {# channels}})", {
    access,
    count: channels.length,
  });
}

/** The relay's limits on a token. */
const maxChannels = 64;
const maxNameLength = 100;

const daySeconds = 86_400;
const usualDays = 30;

export const openNewToken = () => openDialog(t("New API token"), <NewToken />);

function NewToken() {
  const settings = useApi("GET /api/settings");
  const [token, setToken] = useState<Token>();
  if (token) {
    return (
      <Stack>
        <CopyField label={t("Token")} value={token.token ?? ""} once />
        <Text c="dimmed">
          {t("It is shown only once and expires {time}.", { time: formatDateTime(token.expires_at) })}
        </Text>
      </Stack>
    );
  }
  return (
    <Async result={settings}>
      {({ token_days = usualDays }) => <TokenForm maxDays={token_days} onCreated={setToken} />}
    </Async>
  );
}

function TokenForm({ maxDays, onCreated }: { maxDays: number; onCreated(token: Token): void }) {
  const isAdmin = isManager(useMyRole());
  const joined = (useChannels().data ?? []).filter(({ type }) => type !== "direct");
  const [scopes, setScopes] = useState<string[]>([]);
  const [channels, setChannels] = useState<string[]>([]);
  // SCIM tokens have a dialog of their own, under Groups.
  const offered = Object.entries(scopeLabels()).filter(
    ([scope]) => scope !== "scim" && (scope !== "audit:read" || isAdmin),
  );
  const lifetimes = [...[1, 7, usualDays, 90].filter((days) => days < maxDays), maxDays];
  const create = async (field: Fields) => {
    if (scopes.length === 0) throw new Error(t("Select what the token may do."));
    if (channels.length > 0 && !scopes.every(allowsChannels))
      throw new Error(
        t(
          "Access to workflow runs and the audit log cannot be limited to channels. Create a separate token for it.",
        ),
      );
    const body = {
      name: field("name"),
      scopes,
      channels: channels.length > 0 ? channels : undefined,
      ttl_secs: Number(field("days")) * daySeconds,
    };
    await api("POST /api/tokens", { body })
      .then(onCreated)
      .finally(() => reload("GET /api/tokens", "GET /api/delegations"));
  };
  return (
    <Form submit={t("Create token")} onSubmit={create}>
      <TextInput
        name="name"
        label={tContext("of a thing", "Name")}
        maxLength={maxNameLength}
        required
        autoFocus
        data-autofocus
      />
      <Checkbox.Group label={t("It may")} value={scopes} onChange={setScopes}>
        <Stack gap="xs" mt="xs">
          {offered.map(([scope, label]) => (
            <Checkbox key={scope} value={scope} label={label} />
          ))}
        </Stack>
      </Checkbox.Group>
      <MultiSelect
        label={t("Channels")}
        description={t("Without any, the token works everywhere that you can, including direct messages.")}
        placeholder={t("Search by name")}
        nothingFoundMessage={t("No matches")}
        data={joined.map(({ id, name }) => ({ value: id, label: `#${name}` }))}
        value={channels}
        onChange={setChannels}
        maxValues={maxChannels}
        maxDropdownHeight={80} // leaves the submit button uncovered
        searchable
        hidePickedOptions
      />
      <NativeSelect
        name="days"
        label={t("Expires after")}
        data={lifetimes.map((count) => ({
          value: String(count),
          label: t("{count, plural, one {# day} other {# days}}", { count }),
        }))}
        defaultValue={Math.min(usualDays, maxDays)}
      />
    </Form>
  );
}
