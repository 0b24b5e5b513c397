import { Group, Kbd, Stack, Text } from "@mantine/core";
import { useWindowEvent } from "@mantine/hooks";
import { Fragment } from "react";
import { useRoute } from "wouter";
import { openSearch } from "../chat/search/Search";
import { Switcher } from "../chat/search/Switcher";
import { t } from "../i18n";
import type { Channel } from "../state/channels";
import { channelRoute, showScope } from "../state/links";
import { levelOf } from "../state/mute";
import { unreadIn } from "../state/unread";
import { openDialog } from "../ui/actions";
import { dismissAll } from "../ui/dismiss";
import { shortcutOf } from "../ui/keys";
import { useOnlyUnread, usePreviousChannelId, useSidebar } from "./sidebar";

/** Returns the label of the key that shortcuts use on this platform. */
export const modifierKey = () => (/Mac|iPhone|iPad/.test(navigator.userAgent) ? "⌘" : "Ctrl");

/** Keys by action. Mod stands for modifierKey, and spaces separate alternatives. */
const shortcuts = (): [action: string, keys: string][] => [
  [t("Jump to a channel or person"), "Mod+K"],
  [t("Search messages"), "Mod+Shift+F"],
  [t("Previous or next channel"), "Alt+↑ Alt+↓"],
  [t("Previous or next unread channel"), "Alt+Shift+↑ Alt+Shift+↓"],
  [t("Next or previous region of the screen"), "F6 Shift+F6"],
  [t("Move within a sidebar list or between messages"), "↑ ↓"],
  [t("Go from the message box to the messages"), "Shift+Tab"],
  [t("Go to a message's links and actions"), "Enter"],
  [t("Send the message"), "Enter"],
  [t("Start a new line"), "Shift+Enter"],
  [t("Send from inside a code block"), "Mod+Enter"],
  [t("Edit your last message"), "↑"],
  [t("Bold or italic"), "Mod+B Mod+I"],
  [t("Mention someone, link a channel or add an emoji"), "@ # :"],
  [t("Close the thread or dialog"), "Esc"],
  [t("Show this list"), "Mod+/"],
];

const Jump = () => <Switcher previous={usePreviousChannelId()} />;

export const openSwitcher = () => dismissAll(() => openDialog(t("Jump to"), <Jump />));

export const openShortcuts = () => dismissAll(showShortcuts);

function showShortcuts() {
  openDialog(
    t("Keyboard shortcuts"),
    <Stack gap="xs">
      {shortcuts().map(([action, keys]) => (
        <Group key={action} justify="space-between" wrap="nowrap">
          <Text>{action}</Text>
          <Text flex="none">
            {keys.split(" ").map((key) => (
              <Fragment key={key}>
                {" "}
                <Kbd c="var(--mantine-color-text)">
                  {key.replace("Mod", modifierKey()).replaceAll("+", " ")}
                </Kbd>
              </Fragment>
            ))}
          </Text>
        </Group>
      ))}
    </Stack>,
  );
}

/** Installs the shortcuts that work on every screen, including in text fields. */
export function useShortcuts() {
  const sections = useSidebar();
  const currentId = useRoute<{ id: string }>(channelRoute)[1]?.id; // it can be beside the inbox
  const step = (offset: number, unreadOnly = false) => {
    const isActive = ({ id }: Channel) =>
      id === currentId || unreadIn({ channel: id })?.[levelOf(id) === "none" ? "mentions" : "unread"];
    const shown = sections.flatMap(({ channels, occasional }) => [
      ...channels,
      ...occasional.filter(isActive),
    ]);
    const listed = unreadOnly || useOnlyUnread.getState().on ? shown.filter(isActive) : shown;
    const at = listed.findIndex(({ id }) => id === currentId);
    const next = listed.at(Math.max(-1, at + offset) % listed.length);
    if (next) showScope(next.id);
  };
  const actions: Record<string, () => void> = {
    "Mod+K": openSwitcher,
    "Mod+Shift+F": openSearch,
    "Mod+/": openShortcuts,
    "Alt+ArrowUp": () => step(-1),
    "Alt+ArrowDown": () => step(1),
    "Alt+Shift+ArrowUp": () => step(-1, true),
    "Alt+Shift+ArrowDown": () => step(1, true),
  };
  useWindowEvent("keydown", (event) => {
    const action = actions[shortcutOf(event)];
    if (!action || (event.target as HTMLElement).isContentEditable) return; // the workflow editor has its own
    // Another channel's message box would take the focus from behind the dialog.
    if (event.altKey && document.querySelector("[aria-modal=true]")) return;
    event.preventDefault();
    action();
  });
}
