import { Button, Group, SimpleGrid, Stack, TextInput } from "@mantine/core";
import { SmilePlus } from "lucide-react";
import { useState } from "react";
import { t, tContext } from "../i18n";
import { now } from "../relay/events";
import { me } from "../relay/session";
import { maxStatusLength, saveStatus, type UserStatus, useStatus } from "../state/status";
import { ActionButton, Form, wrappingButton } from "../ui/actions";
import { EmojiPicker } from "../ui/EmojiPicker";
import { StatusEmoji } from "../ui/emoji";
import { formatRecent } from "../ui/format";
import { modals } from "../ui/modals";
import { dayAt, daysToMonday, readTime, TimeField } from "../ui/TimeField";

const suggestions = () => [
  { emoji: "📅", text: t("In a meeting") },
  { emoji: "🎧", text: t("Focusing") },
  { emoji: "🤒", text: t("Out sick") },
  { emoji: "🌴", text: t("On vacation") },
];

async function save(status: UserStatus) {
  await saveStatus(status);
  modals.closeAll();
}

/** Sets or clears the user's status. */
export function StatusForm() {
  const current = useStatus(me());
  const [{ emoji, text }, setDraft] = useState({ emoji: current?.emoji ?? "", text: current?.text ?? "" });
  const [picking, setPicking] = useState(false);
  const pick = (emoji: string) => {
    setDraft({ emoji, text });
    setPicking(false);
  };
  const choices = {
    ...(current?.until ? { [formatRecent(current.until)]: current.until } : {}),
    [tContext("clear a status", "Never")]: 0,
    [t("In 1 hour")]: now() + 3600,
    [t("In 4 hours")]: now() + 4 * 3600,
    [t("At the end of today")]: dayAt(1, 0),
    [t("At the end of this week")]: dayAt(daysToMonday(), 0),
  };
  return (
    <Stack gap="xs">
      <Form
        submit={t("Save status")}
        onSubmit={(field) => save({ emoji, text: text.trim(), until: readTime(field) })}
      >
        <Group gap="xs" wrap="nowrap">
          <Button
            variant="default"
            px={0}
            w={42}
            flex="none"
            fz="lg"
            aria-label={t("Choose an emoji")}
            aria-expanded={picking}
            onClick={() => setPicking(!picking)}
          >
            {emoji ? <StatusEmoji status={{ emoji }} lookUp /> : <SmilePlus />}
          </Button>
          <TextInput
            flex={1}
            aria-label={t("Status")}
            placeholder={t("What should people know?")}
            maxLength={maxStatusLength}
            value={text}
            onChange={({ target }) => setDraft({ emoji, text: target.value })}
            data-autofocus
          />
        </Group>
        {picking ? (
          <EmojiPicker onPick={pick} />
        ) : (
          <SimpleGrid cols={2} spacing={6}>
            {suggestions().map((suggestion) => (
              <Button
                key={suggestion.emoji}
                size="compact-md"
                fz="sm"
                justify="start"
                variant="default"
                fw={400}
                {...wrappingButton}
                onClick={() => setDraft(suggestion)}
              >
                {suggestion.emoji} {suggestion.text}
              </Button>
            ))}
          </SimpleGrid>
        )}
        <TimeField label={t("Clear automatically")} choices={choices} />
      </Form>
      {current && (
        <ActionButton size="sm" action={() => save({ emoji: "", text: "", until: 0 })}>
          {t("Clear status")}
        </ActionButton>
      )}
    </Stack>
  );
}
