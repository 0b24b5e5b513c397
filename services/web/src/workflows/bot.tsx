import { Button, Text } from "@mantine/core";
import { t } from "../i18n";
import { api, reload } from "../relay/http";
import { useChannel, useManages } from "../state/channels";
import { isManager, useProfile } from "../state/people";
import { openForm } from "../ui/actions";
import { BotSelect } from "../ui/BotSelect";
import { reloadWorkflows, type Workflow } from "./model";
import { showSaved } from "./save";

/** Reports whether the workflow is a bot's, and the user manages it as an admin of its channel or the community. */
export function useManagesForBot(workflow?: Workflow) {
  const isBots = useProfile(workflow?.event.pubkey ?? "").shown?.bot;
  const isAdmin = useManages(useChannel(workflow?.channel ?? ""));
  return Boolean(isBots) && isAdmin;
}

function openMove({ id, name, event }: Workflow) {
  openForm({
    title: t("Move {name} to a bot?", { name }),
    body: (
      <>
        <Text>
          {t(
            "It resumes if it has stopped, and keeps its URL. The channel’s admins manage it. If it is another person’s, its unfinished runs and their approval requests are canceled, its stored secrets are deleted, and its signing secret is replaced.",
          )}
        </Text>
        <BotSelect />
      </>
    ),
    submit: t("Move to a bot"),
    onSubmit: async (field) => {
      const body = { bot: field("bot"), revision: event.id };
      showSaved(id, await api("PUT /workflows/{id}/bot", { path: { id }, body }));
      await Promise.all([reloadWorkflows(), reload("GET /workflows/{id}")]);
    },
  });
}

/** Lets the channel's admins move a workflow to a bot. */
export function MoveToBot({ workflow }: { workflow: Workflow }) {
  const channel = useChannel(workflow.channel);
  return (
    isManager(channel?.role) &&
    !channel?.archived &&
    channel?.type !== "direct" && (
      <Button size="xs" variant="default" onClick={() => openMove(workflow)}>
        {t("Move to a bot")}
      </Button>
    )
  );
}
