import { Divider, Group, Stack, Text } from "@mantine/core";
import { useState } from "react";
import { t } from "../i18n";
import { api, useApi } from "../relay/http";
import type { Token } from "../relay/schema";
import { ActionButton, CopyField, openDialog } from "../ui/actions";
import { ClickGuard } from "../ui/ClickGuard";
import { formatDateTime } from "../ui/format";
import { Outdated } from "../ui/Outdated";
import { Async } from "../ui/states";

/** Opens the dialog in which an owner connects an identity provider's SCIM client. */
export const openProvisioning = () => openDialog(t("Provisioning with SCIM"), <Provisioning />);

function Provisioning() {
  const status = useApi("GET /api/scim");
  return (
    <Async result={status}>
      {({ url, users, groups, matched, unmatched }) => (
        <Stack>
          <Text c="dimmed">
            {t(
              "With this URL and a token, your identity provider keeps groups up to date and removes people as soon as they leave.",
            )}
          </Text>
          <CopyField label={t("SCIM URL")} value={url} />
          <Text>
            {t(
              "{groups, plural, one {# group} other {# groups}} and {users, plural, one {# user} other {# users}} are provisioned. Of those users, {matched, number} have signed in.",
              { groups, users, matched },
            )}
          </Text>
          {users > 0 && unmatched > 0 && (
            <Text role="alert" data-tone="bad">
              {t(
                "SCIM cannot remove {count, plural, one {# member} other {# members}} who signed in without matching a user. Check that the provider's externalId equals the claim in your sign-in settings.",
                { count: unmatched },
              )}
            </Text>
          )}
          <Divider label={t("Your tokens")} />
          <Tokens />
        </Stack>
      )}
    </Async>
  );
}

function Tokens() {
  const list = useApi("GET /api/tokens");
  const [created, setCreated] = useState<Token>();
  const tokens = list.data?.tokens.filter(({ scopes }) => scopes.includes("scim")) ?? [];
  const create = async () => {
    const { token_days = 0 } = await api("GET /api/settings");
    const tokenSeconds = token_days * 24 * 3600; // the longest that the community allows
    const body = { name: "SCIM", scopes: ["scim"], ttl_secs: tokenSeconds };
    await api("POST /api/tokens", { body }).then(setCreated).finally(list.mutate);
  };
  const revoke = async (id: string) => {
    await api("DELETE /api/tokens/{id}", { path: { id } }).finally(list.mutate);
    if (id === created?.id) setCreated(undefined);
  };
  return (
    <>
      <Outdated result={list} />
      <Async result={list}>
        {() =>
          tokens.map(({ id, expires_at, last_used_at }) => (
            <Group key={id} justify="space-between" wrap="nowrap">
              <Stack gap={0}>
                <Text>{t("Expires {time}", { time: formatDateTime(expires_at) })}</Text>
                <Text size="xs" c="dimmed">
                  {last_used_at
                    ? t("Last used {time}", { time: formatDateTime(last_used_at) })
                    : t("Never used")}
                </Text>
              </Stack>
              <ClickGuard>
                <ActionButton action={() => revoke(id)}>{t("Revoke")}</ActionButton>
              </ClickGuard>
            </Group>
          ))
        }
      </Async>
      {created?.token ? (
        <>
          <CopyField label={t("Token")} value={created.token} once />
          <Text size="xs" c="dimmed">
            {t(
              "Copy it now, because it is not shown again. It works only while you are an owner and have access.",
            )}
          </Text>
        </>
      ) : (
        <ActionButton size="sm" variant="filled" action={create}>
          {t("Create token")}
        </ActionButton>
      )}
    </>
  );
}
