import { Radio, Stack } from "@mantine/core";
import { useEffect, useState } from "react";
import { t } from "../i18n";
import type { Channel } from "../state/channels";
import { setLevel, useLevel } from "../state/mute";
import { type Level, loadAccount } from "../state/notifications";
import { openForm } from "../ui/actions";

/** The choice follows the relay until the user makes one. */
function Levels({ channel, usual }: { channel: string; usual: Level }) {
  const stored = useLevel(channel);
  const [chosen, setChosen] = useState<string>();
  useEffect(() => void loadAccount(), []); // the command line changes a level without an event
  return (
    <Radio.Group
      name="level"
      label={t("Notify me of")}
      value={chosen ?? (stored === "default" ? usual : stored)}
      onChange={setChosen}
    >
      <Stack gap="xs" mt="xs">
        <Radio value="all" label={t("All messages")} />
        <Radio value="mentions" label={t("Mentions, keywords and replies in my threads")} />
        <Radio value="none" label={t("Nothing (mute)")} />
      </Stack>
    </Radio.Group>
  );
}

export function openChannelLevel({ id, type }: Channel) {
  const usual = type === "direct" ? "all" : "mentions";
  openForm({
    title: t("Notification level"),
    body: <Levels channel={id} usual={usual} />,
    submit: t("Save"),
    onSubmit: (field) => setLevel(id, field("level") === usual ? "default" : (field("level") as Level)),
  });
}
