import { Anchor, Text } from "@mantine/core";
import { notifications } from "@mantine/notifications";
import { Clock } from "lucide-react";
import { t, tContext } from "../i18n";
import { useSends } from "../state/scheduled";
import { NavBadge, NavItem } from "../ui/layout";

const noticeId = "scheduled";

export const hideFailureNotice = () => void notifications.hide(noticeId);

export function announceFailure() {
  notifications.show({
    id: noticeId,
    color: "red",
    title: t("A scheduled message was not sent"),
    message: (
      <Anchor href="#/scheduled" inherit>
        {t("Show scheduled messages")}
      </Anchor>
    ),
    autoClose: false,
  });
}

/** The sidebar's row, while the user has scheduled messages. */
export function ScheduledItem() {
  const sends = useSends();
  const failed = sends.filter(({ failure }) => failure).length;
  if (sends.length === 0) return null;
  return (
    <NavItem to="/scheduled" icon={<Clock />} label={tContext("messages", "Scheduled")}>
      {failed === 0 && (
        <Text span size="xs">
          {sends.length}
        </Text>
      )}
      <NavBadge count={failed} label={tContext("after a number", "not sent")} />
    </NavItem>
  );
}
