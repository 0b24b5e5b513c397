import { Textarea } from "@mantine/core";
import { t } from "../../i18n";
import { codeOf } from "../../relay/errors";
import { now, tagValue } from "../../relay/events";
import { nonceTag } from "../../relay/http";
import { currentVersion, withAttachmentLinks } from "../../relay/media";
import { joinedChannels } from "../../state/channels";
import { loadEmojiTags } from "../../state/customEmoji";
import { groupTag } from "../../state/groups";
import { loadMentionTags, type MentionText } from "../../state/mentions";
import { findSend } from "../../state/scheduled";
import type { Send } from "../../state/scheduledSends";
import { type Message, newSendId, schedule } from "../../state/scheduling";
import { type Fields, openForm, showSuccess } from "../../ui/actions";
import { formatRecent, formatTime } from "../../ui/format";
import { dayAt, daysToMonday, readTime, TimeField } from "../../ui/TimeField";

const morningHour = 9;
/** The relay's limit. */
const maxDays = 120;

/** A message from the message box. Its tags lack the mentions and emoji. */
export interface Written extends Message {
  mentions: MentionText;
  /** Called once the relay has the message. Until then, the draft stays. */
  onScheduled(): void;
}

function When({ current }: { current?: number }) {
  const morning = formatTime(dayAt(1, morningHour));
  const choices = {
    ...(current && current > now() ? { [formatRecent(current)]: current } : {}),
    [t("Tomorrow at {time}", { time: morning })]: dayAt(1, morningHour),
    [t("Monday at {time}", { time: morning })]: dayAt(daysToMonday(), morningHour),
    [t("In 30 minutes")]: now() + 1800,
    [t("In 1 hour")]: now() + 3600,
  };
  return <TimeField label={t("When")} choices={choices} />;
}

/** Runs a change of a send, and names the cause if the send is no longer as the user saw it. */
export async function change(run: () => Promise<unknown>) {
  try {
    await run();
  } catch (error) {
    if (codeOf(error) === "stale_version")
      throw new Error(t("This message has already been sent, or was changed on another device."));
    if (codeOf(error) === "quota_reached")
      throw new Error(t("You have too many scheduled messages. Send or cancel one first."));
    throw error;
  }
}

async function save(
  field: Fields,
  { tags, content }: Message,
  mentions?: MentionText,
  previous?: Send,
  newId?: string,
) {
  const time = readTime(field, maxDays);
  const found = mentions ? await Promise.all([loadMentionTags(mentions), loadEmojiTags(content)]) : [];
  await change(() => schedule({ tags: [...tags, ...found.flat()], content }, time, previous, newId));
  showSuccess(t("Scheduled for {time}.", { time: formatRecent(time) }));
}

export function openSendLater({ tags, content, mentions, onScheduled }: Written) {
  const id = newSendId();
  // Without the nonce, equal messages for the same time would be one.
  const message = { tags: [...tags, nonceTag()], content };
  openForm({
    title: t("Send later"),
    body: <When />,
    submit: t("Schedule"),
    onSubmit: async (field) => {
      await save(field, message, mentions, findSend(id), id);
      onScheduled();
    },
  });
}

/** The tags that follow from a message's text. */
const textTags = ["p", "mention", groupTag, "channel", "emoji"];

/** Opens the dialog that changes the text and the time of a send, or schedules a failed one again. */
export function openEditor(send: Send) {
  const { message } = send;
  const { text, files } = currentVersion(message);
  const channel = tagValue(message, "h");
  const isDirect = joinedChannels().some(({ id, type }) => id === channel && type === "direct");
  openForm({
    title: t("Edit scheduled message"),
    body: (
      <>
        <Textarea
          name="text"
          label={t("Text")}
          defaultValue={text}
          dir="auto"
          autosize
          maxRows={12}
          required={files.length === 0 && !tagValue(message, "q")}
        />
        <When current={message.created_at} />
      </>
    ),
    submit: t("Schedule"),
    onSubmit: (field) => {
      const edited = field("text");
      if (edited === text.trim()) return save(field, message, undefined, send);
      const tags = message.tags.filter(([name = ""]) => !textTags.includes(name));
      const mentions: MentionText = { channel, isDirect, syntax: "chat", text: edited, picked: [] };
      return save(field, { tags, content: withAttachmentLinks(edited, files) }, mentions, send);
    },
  });
}
