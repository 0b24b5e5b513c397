import { Group, Stack, Text } from "@mantine/core";
import { decrypt, getConversationKey } from "nostr-tools/nip44";
import { generateSecretKey, getPublicKey } from "nostr-tools/pure";
import { codeOf } from "../relay/errors";
import { api, relayUrl, useApi } from "../relay/http";
import type { Token } from "../relay/schema";
import { me, relaySigns } from "../relay/session";
import { ActionButton, openDialog, openForm } from "../ui/actions";
import { formatDateTime } from "../ui/format";
import { DataTable, Page } from "../ui/layout";
import { Async, Status } from "../ui/states";
import { startSignIn } from "./company";
import { KeyBackup } from "./KeyBackup";

const isSession = (token: Token) => token.scopes.includes("account");

async function exportKey() {
  const once = generateSecretKey();
  try {
    const { text } = await api("POST /api/key/export", { body: { recipient: getPublicKey(once) } });
    openDialog(
      "Your secret key",
      <KeyBackup exported secret={decrypt(text, getConversationKey(once, me()))} />,
    );
  } catch (error) {
    if (codeOf(error) !== "recent_sign_in_required") throw error;
    await startSignIn(false);
  }
}

const confirmExport = async () =>
  openForm({
    title: "Export your key?",
    body: "Another Nostr client can then act as you, and revoking a session will not stop it. The export is recorded in the audit log. You may have to sign in again first.",
    submit: "Export key",
    destructive: true,
    onSubmit: exportKey,
  });

/** The user's sessions and API tokens. */
export default function Sessions() {
  const result = useApi("GET /api/tokens");
  const canExport = useApi("GET /api/settings").data?.key_export && relaySigns();
  const confirm = async (title: string, revoke: () => Promise<unknown>) =>
    openForm({
      title,
      body: "This also revokes the API tokens, devices and agents that were added from there.",
      submit: "Revoke",
      destructive: true,
      onSubmit: () => revoke().then(() => result.mutate()),
    });
  const actions = ({ id, name, current }: Token) =>
    current ? (
      <Status tone="good">This browser</Status>
    ) : (
      <ActionButton
        action={() => confirm(`Revoke ${name}?`, () => api("DELETE /api/tokens/{id}", { path: { id } }))}
      >
        Revoke
      </ActionButton>
    );
  return (
    <Page title="Sessions">
      <Stack>
        <Text>
          These devices, assistants and scripts can act as you. To add the command line, run{" "}
          <code>apiary login</code>. To add an assistant, give it <code>{relayUrl("mcp")}</code>.
          {!relaySigns() && " A device that has your secret key can always start a new session."}
        </Text>
        <Async result={result}>
          {({ tokens }) => (
            <DataTable
              rows={tokens ?? []}
              rowKey={({ id }) => id}
              columns={{
                Name: ({ name, assistant }) => (assistant ? `${name} (assistant)` : name),
                Access: (token) => (isSession(token) ? "Session" : token.scopes.join(", ")),
                "Last active": (token) => formatDateTime(token.last_used_at || token.created_at),
                Expires: ({ expires_at }) => formatDateTime(expires_at),
                Actions: actions,
              }}
            />
          )}
        </Async>
        <Group>
          <ActionButton action={() => confirm("Revoke all others?", () => api("DELETE /api/tokens"))}>
            Revoke all others
          </ActionButton>
          {canExport && <ActionButton action={confirmExport}>Export key</ActionButton>}
        </Group>
      </Stack>
    </Page>
  );
}
