import { Group, Text } from "@mantine/core";
import { t } from "../i18n";
import { useIsAhead } from "../state/deadline";
import { preferences, savePreferences, useAccount } from "../state/notifications";
import { ActionButton } from "../ui/actions";
import { announce } from "../ui/announce";
import { formatRecent } from "../ui/format";

async function resume() {
  await savePreferences({ paused_until: 0 });
  announce(t("Notifications are no longer paused."));
}

/** Reminds the user in the sidebar that they have paused notifications, and offers to end that. */
export function PauseNotice() {
  const until = useAccount(() => preferences().paused_until);
  if (!useIsAhead(until)) return null;
  return (
    <Group gap="0.6rem" py={4} pl="0.75rem" pr={4} wrap="nowrap" c="var(--warn)">
      <Text size="xs" flex={1}>
        {t("Notifications are paused until {time}.", { time: formatRecent(until) })}
      </Text>
      <ActionButton
        variant="filled"
        size="compact-xs"
        h={24}
        aria-label={t("Resume notifications")}
        action={resume}
      >
        {t("Resume")}
      </ActionButton>
    </Group>
  );
}
