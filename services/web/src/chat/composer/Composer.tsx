import { ActionIcon, Checkbox, CloseButton, Text, TextInput } from "@mantine/core";
import { SendHorizontal } from "lucide-react";
import { type KeyboardEvent, useRef, useState } from "react";
import { t, tContext } from "../../i18n";
import { Kind } from "../../relay/events";
import { imetaTag, withAttachmentLinks } from "../../relay/media";
import { isOnline, publish } from "../../relay/socket";
import { useSources } from "../../state/cards";
import { type Channel, ensureJoined } from "../../state/channels";
import { type Draft, emptyDraft, useDraft } from "../../state/drafts";
import { showScope } from "../../state/links";
import { useMentions } from "../../state/mentions";
import { typingTimeoutMs, useFeed } from "../../state/messages";
import { sendMessage } from "../../state/outbox";
import { markedName, useProfiles } from "../../state/people";
import { onlyReads } from "../../state/posting";
import { linkedIds, quoteTags } from "../../state/quotes";
import { threadRoot } from "../../state/threads";
import { showError } from "../../ui/actions";
import { useChannelLabel } from "../../ui/ChannelLabel";
import { useWantedFocus } from "../../ui/messageBox";
import { Card, CardWarning } from "../content/Card";
import { maxTitleLength, withTitle } from "../content/ForumPost";
import { chatSyntaxTag } from "../content/RichText";
import { withoutEmptyItem } from "./listItems";
import { editLastMessage } from "./MessageEditor";
import { SendLaterButton } from "./SendLaterButton";
import { hasKeyboard, maxTextLength, TextEditor } from "./TextEditor";
import { useCommands } from "./useCommands";
import { useUploads } from "./useUploads";

interface ComposerProps {
  channel: Channel;
  thread?: string;
}

function kindFor({ channel, thread }: ComposerProps): number {
  if (channel.layout !== "forum") return Kind.Chat;
  return thread ? Kind.ForumComment : Kind.ForumPost;
}

const hasSameMessage = (a: Draft, b: Draft) =>
  a.quote === b.quote && withAttachmentLinks(a.text, a.files) === withAttachmentLinks(b.text, b.files);

/** Writes to a channel or a thread. It must be in the same section element as their messages. */
export function Composer({ channel, thread }: ComposerProps) {
  const input = useRef<HTMLTextAreaElement>(null);
  const typingSentAt = useRef(0);
  const draftId = thread ?? channel.id;
  const [draft, update] = useDraft(draftId, thread && channel.id);
  useWantedFocus(draftId, input);
  const mentions = useMentions(channel, draft, "chat");
  const uploads = useUploads({ input, draftId, draft, update });
  const channelLabel = useChannelLabel(channel.id);
  const kind = kindFor({ channel, thread });
  const isPost = kind === Kind.ForumPost;
  const label = isPost
    ? t("Start a discussion in {channel}", { channel: channelLabel })
    : t("Message {channel}", { channel: channelLabel });
  const [broadcast, setBroadcast] = useState(false);
  const threadTags = thread ? [["e", thread, "", "reply"]] : [];
  const text = withTitle(draft.title, withoutEmptyItem(draft.text));
  const content = withAttachmentLinks(text, draft.files);
  const canSend = content !== "" || Boolean(draft.quote) || uploads.busy;
  const cards = [...new Set([draft.quote ?? [], linkedIds(text)].flat())];
  // A link can be sent before its warning appears, so that warning stays until the next message is begun.
  const [unwarned, setUnwarned] = useState<string[]>([]);
  const sources = useSources(cards);
  if (canSend && unwarned.length > 0) setUnwarned([]);

  const tags = [
    ...threadTags,
    ...quoteTags(draft.quote),
    ...(broadcast ? [["broadcast", "1"]] : []),
    chatSyntaxTag,
  ];

  const send = () => {
    if (!canSend) return;
    if (isPost && !draft.title.trim()) return showError(t("Give your post a title."));
    if (content.length > maxTextLength) return showError(t("This message is too long. Attach it as a file."));
    ensureJoined(channel).catch(console.warn); // most open channels also accept non-members' messages
    try {
      sendMessage({ channel: channel.id, kind, text, tags, files: draft.files, draftId }, mentions.finish());
    } catch (error) {
      return showError(error); // the draft stays
    }
    update(() => emptyDraft);
    setUnwarned(cards.filter((_, index) => !sources[index]));
    setBroadcast(false);
    typingSentAt.current = 0;
  };

  const writeForLater = () => {
    if (uploads.busy) return showError(t("Wait until the files have been uploaded."));
    if (content.length > maxTextLength) return showError(t("This message is too long. Attach it as a file."));
    return {
      tags: [["h", channel.id], ...tags, ...draft.files.map(imetaTag)],
      content,
      mentions: {
        text,
        picked: draft.picked,
        channel: channel.id,
        isDirect: channel.type === "direct",
        syntax: "chat" as const,
      },
      onScheduled: () => {
        ensureJoined(channel).catch(console.warn);
        // The user may have closed the dialog before the relay answered, and written more.
        update((latest) => (hasSameMessage(latest, draft) ? emptyDraft : {}));
        setBroadcast(false);
      },
    };
  };

  const sendAnyway = () => {
    send();
    input.current?.focus();
  };
  const { commands, submit, notice } = useCommands({
    channel: kind === Kind.Chat ? channel.id : undefined,
    text,
    send,
    sendAnyway,
  });

  const removeQuote = () => {
    update(() => ({ quote: undefined }));
    input.current?.focus();
  };

  const announceTyping = () => {
    if (!isOnline() || Math.abs(Date.now() - typingSentAt.current) < typingTimeoutMs / 2) return;
    typingSentAt.current = Date.now();
    publish(Kind.Typing, [["h", channel.id], ...threadTags]).catch(console.warn);
  };

  const handleKey = (event: KeyboardEvent) => {
    if (event.key === "Escape" && thread) showScope(channel.id);
    if (event.key !== "ArrowUp" || event.altKey || draft.text || draft.quote) return;
    event.preventDefault();
    editLastMessage(event.currentTarget.closest("section"));
  };

  const handleTitleKey = (event: KeyboardEvent) => {
    if (event.key !== "Enter") return;
    event.preventDefault();
    input.current?.focus();
  };

  if (channel.archived)
    return (
      <Text c="dimmed" ta="center" p="lg">
        {t("This channel is archived.")}
      </Text>
    );
  if (onlyReads(channel))
    return (
      <Text c="dimmed" ta="center" p="lg">
        {channel.announcement
          ? t("This is an announcement channel. You can read and react, but not post.")
          : t("You can read this channel, but not post in it.")}
      </Text>
    );
  const title = isPost && (
    <TextInput
      className="composer-title"
      variant="unstyled"
      dir="auto"
      aria-label={t("Title")}
      placeholder={t("Title")}
      maxLength={maxTitleLength}
      value={draft.title}
      onChange={({ target }) => update(() => ({ title: target.value }))}
      onKeyDown={handleTitleKey}
    />
  );
  return (
    <>
      <TextEditor
        input={input}
        label={thread ? t("Reply") : label}
        channel={channel}
        draft={draft}
        update={update}
        mentions={mentions}
        commands={commands}
        syntax="chat"
        multiline={isPost}
        autoFocus={hasKeyboard() && !isPost}
        onSubmit={submit}
        onInput={announceTyping}
        onKeyDown={handleKey}
        onPaste={uploads.handlePaste}
        header={
          <>
            {title}
            {draft.quote && (
              <div className="composer-quote">
                <Card id={draft.quote} to={false} />
                <CloseButton mt={4} aria-label={t("Remove the quoted message")} onClick={removeQuote} />
              </div>
            )}
            {uploads.list}
            {thread && kind === Kind.Chat && canSend && (
              <Checkbox
                size="xs"
                p={4}
                label={t("Also send to the channel")}
                checked={broadcast}
                onChange={({ target }) => setBroadcast(target.checked)}
              />
            )}
            {notice}
          </>
        }
        warnings={(canSend ? cards : unwarned).map((id) => (
          <CardWarning key={id} id={id} channel={channel} />
        ))}
        tools={uploads.button}
        actions={
          <>
            {kind === Kind.Chat && canSend && <SendLaterButton write={writeForLater} />}
            <ActionIcon
              variant="filled"
              color="yellow"
              aria-label={isPost ? tContext("verb", "Post") : t("Send")}
              disabled={!canSend}
              onClick={submit}
            >
              <SendHorizontal />
            </ActionIcon>
          </>
        }
      />
      <Typing channel={channel} thread={thread} />
    </>
  );
}

/** More people than this are not named, so that a crowd costs no lookups. */
const maxTypists = 3;

function Typing({ channel, thread }: ComposerProps) {
  const events = useFeed(channel.id, ({ typing }) => typing.filter((event) => threadRoot(event) === thread));
  const isCrowd = events.length > maxTypists;
  const names = useProfiles(isCrowd ? [] : events.map(({ pubkey }) => pubkey)).map(markedName);
  return (
    <Text size="xs" c="dimmed" h={24} lh="24px" px="xl" flex="none" truncate>
      {isCrowd && t("Several people are typing…")}
      {names.length > 0 &&
        t("{count, plural, one {{names} is} other {{names} are}} typing…", {
          count: names.length,
          names: names.join(", "),
        })}
    </Text>
  );
}
