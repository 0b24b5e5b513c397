import { Stack, Text } from "@mantine/core";
import { t } from "../../i18n";
import { openConversation } from "../../state/channels";
import { updateDraft } from "../../state/drafts";
import { showScope } from "../../state/links";
import { showError } from "../../ui/actions";
import { Boundary } from "../../ui/Boundary";
import { focusDraftLater } from "../../ui/messageBox";
import { modals } from "../../ui/modals";
import { type Recipient, Switcher } from "../search/Switcher";

/** Puts a message's card into a recipient's message box, and goes there. It returns the channel's ID. */
async function forward(message: string, { id, person }: Recipient, note: string): Promise<string> {
  const channel = id === person ? await openConversation([person]) : id;
  updateDraft(channel, ({ text }) => ({ quote: message, text: text + note }));
  showScope(channel);
  return channel;
}

/** Asks where to forward a message. Nothing is sent until the user has seen any warning in the message box. */
export function openForward(message: string) {
  modals.open({
    title: t("Forward to"),
    returnFocus: false, // the message box takes the focus
    children: (
      <Boundary>
        <Stack gap="xs">
          <Text c="dimmed">{t("You can add a note before you send it.")}</Text>
          <Switcher
            onChoose={(recipient, note) =>
              focusDraftLater(forward(message, recipient, note)).catch(showError)
            }
          />
        </Stack>
      </Boundary>
    ),
  });
}
