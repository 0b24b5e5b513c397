import { Button, Group, Text } from "@mantine/core";
import { Clock } from "lucide-react";
import { useEffect } from "react";
import { change, openEditor } from "../chat/composer/scheduleDialogs";
import { MessageBody } from "../chat/message/Message";
import { copy } from "../chat/message/MessageActions";
import { t, tContext } from "../i18n";
import { Section } from "../inbox/parts";
import { Destination } from "../inbox/Unsent";
import { now } from "../relay/events";
import { dismissed, useSends, useSendsLoaded } from "../state/scheduled";
import type { Send } from "../state/scheduledSends";
import { cancel, schedule } from "../state/scheduling";
import { ActionButton } from "../ui/actions";
import { formatRecent } from "../ui/format";
import { Page } from "../ui/layout";
import { Empty, Loading } from "../ui/states";
import { offerUndo, UndoBar } from "../ui/undo";
import { hideFailureNotice } from "./scheduledNotices";

function explain(failure: string): string {
  const reasons: Record<string, string> = {
    missed: t("The server was not available at that time."),
    not_permitted: t("You could no longer post there."),
    restricted: t("You were timed out."),
    archived: t("The channel was archived."),
    attachment: t("An attachment was no longer available."),
    revoked: t("The session that scheduled it was revoked. Send it only if you wrote it."),
    restored: t("The server was restored from a backup. Check whether it had already been sent."),
  };
  return reasons[failure] ?? t("The server refused it.");
}

/** Lists the user's scheduled messages, after those that were not sent. */
export default function Scheduled() {
  const sends = useSends();
  const isLoaded = useSendsLoaded();
  const failed = sends.filter(({ failure }) => failure);
  const pending = sends.filter(({ failure }) => !failure);
  useEffect(hideFailureNotice, []);
  const cards = (list: Send[]) => list.map((send) => <Card key={send.id} send={send} />);
  const retention = (
    <Text size="xs" c="dimmed">
      {t("Each is kept for 7 days.")}
    </Text>
  );
  return (
    <>
      <Page title={tContext("messages", "Scheduled")}>
        <Section title={t("Not sent")} action={retention}>
          {cards(failed)}
        </Section>
        <Section title={t("Waiting to be sent")}>{cards(pending)}</Section>
        {!isLoaded && <Loading />}
        {isLoaded && sends.length === 0 && (
          <Empty icon={Clock} title={t("No scheduled messages")}>
            {t("Write a message, and choose “Send later”. Nobody else can read it until it is sent.")}
          </Empty>
        )}
      </Page>
      <UndoBar />
    </>
  );
}

function Card({ send }: { send: Send }) {
  const { message, failure } = send;
  const cancelWithUndo = async () => {
    await change(() => cancel(send));
    offerUndo(t("Canceled the scheduled message."), () =>
      schedule(message, Math.max(message.created_at, now())),
    );
  };
  const discard = async () => {
    await dismissed.set(send.id, true);
    offerUndo(t("Discarded the message."), () => dismissed.set(send.id, false));
  };
  return (
    <article className="card">
      <Text size="xs" c="dimmed" mb={6}>
        <Destination message={message} /> · {formatRecent(message.created_at)}
      </Text>
      <MessageBody event={message} />
      {failure && (
        <Text size="sm" data-tone="bad" mt={6}>
          {explain(failure)}
        </Text>
      )}
      <Group gap="xs" mt="sm">
        <ActionButton action={() => change(() => schedule(message, now(), send))}>
          {t("Send now")}
        </ActionButton>
        <Button size="xs" variant="default" onClick={() => openEditor(send)}>
          {t("Edit")}
        </Button>
        {failure ? (
          <>
            <Button size="xs" variant="default" onClick={() => copy("Text", message.content)}>
              {t("Copy text")}
            </Button>
            <ActionButton action={discard}>{t("Discard")}</ActionButton>
          </>
        ) : (
          <ActionButton action={cancelWithUndo}>{t("Do not send")}</ActionButton>
        )}
      </Group>
    </article>
  );
}
