import { ActionIcon, FileButton, Group, Loader, Pill, Text, Textarea } from "@mantine/core";
import { Paperclip, SendHorizontal } from "lucide-react";
import { type KeyboardEvent, type SyntheticEvent, useRef, useState } from "react";
import { navigate } from "wouter/use-hash-location";
import { Kind, threadRoot } from "../relay/events";
import { type Attachment, imetaTag, upload } from "../relay/media";
import { isOnline, publish } from "../relay/socket";
import { type Channel, channelPath, ensureJoined } from "../state/channels";
import { typingTimeoutMs, useFeed } from "../state/messages";
import { sendMessage } from "../state/outbox";
import { useProfiles } from "../state/people";
import { IconButton, showError, showWarning } from "../ui/actions";
import { useChannelLabel } from "./ChannelLabel";
import { emptyDraft, useDraft } from "./useDraft";
import { useMentions } from "./useMentions";

/** In UTF-16 code units. It keeps a message below the size at which the relay disconnects. */
const maxMessageLength = 64_000;

const hasKeyboard = matchMedia("(pointer: fine), (pointer: none)").matches;

interface ComposerProps {
  channel: Channel;
  thread?: string;
}

export function Composer({ channel, thread }: ComposerProps) {
  const input = useRef<HTMLTextAreaElement>(null);
  const resetFileInput = useRef<() => void>(null);
  const typingSentAt = useRef(0);
  const [draft, setDraft] = useDraft(thread ?? channel.id);
  const [uploads, setUploads] = useState(0);
  const setText = (text: string) => setDraft((draft) => ({ ...draft, text }));
  const mentions = useMentions(input, setText);
  const channelLabel = useChannelLabel(channel.id);
  const label = thread ? "Reply" : `Message ${channelLabel}`;
  const threadTags = thread ? [["e", thread, "", "reply"]] : [];
  const content = [draft.text, ...draft.files.map(({ url }) => url)].join("\n").trim();
  const canSend = content !== "" && uploads === 0;

  const send = async () => {
    if (!canSend) return;
    if (content.length > maxMessageLength) return showError("This message is too long. Attach it as a file.");
    setDraft(emptyDraft);
    typingSentAt.current = 0;
    ensureJoined(channel).catch(console.warn); // most open channels also accept non-members' messages
    try {
      await sendMessage(channel.id, content, [
        ...threadTags,
        ...mentions.tagsFor(content),
        ...draft.files.map(imetaTag),
      ]);
    } catch (error) {
      setDraft(({ text, files }) => ({ text: draft.text + text, files: [...draft.files, ...files] }));
      showError(error);
    }
  };

  const detach = (file: Attachment) =>
    setDraft((draft) => ({ ...draft, files: draft.files.filter(({ x }) => x !== file.x) }));

  const attach = async (files: File[]) => {
    resetFileInput.current?.();
    setUploads((count) => count + files.length);
    for (const file of files) {
      const uploaded = await upload(file, showWarning).catch(showError);
      setUploads((count) => count - 1);
      if (!uploaded) continue;
      detach(uploaded); // the same file may already be attached
      setDraft((draft) => ({ ...draft, files: [...draft.files, uploaded] }));
    }
  };

  const handleTransfer = (event: SyntheticEvent, { files }: DataTransfer) => {
    if (files.length === 0) return;
    event.preventDefault();
    void attach([...files]);
  };

  const handleInput = (text: string) => {
    setText(text);
    mentions.update();
    if (!isOnline() || Date.now() - typingSentAt.current < typingTimeoutMs / 2) return;
    typingSentAt.current = Date.now();
    publish(Kind.Typing, [["h", channel.id], ...threadTags]).catch(console.warn);
  };

  const handleKey = (event: KeyboardEvent) => {
    if (event.nativeEvent.isComposing) return;
    if (mentions.handleKey(event)) {
      event.preventDefault();
    } else if (event.key === "Enter" && !event.shiftKey && hasKeyboard) {
      event.preventDefault();
      void send();
    } else if (event.key === "Escape" && thread) {
      navigate(channelPath(channel.id));
    }
  };

  if (channel.archived)
    return (
      <Text c="dimmed" ta="center" p="lg">
        This channel is archived.
      </Text>
    );
  return (
    <>
      <div className="composer">
        {mentions.list}
        {(draft.files.length > 0 || uploads > 0) && (
          <Group gap={6} py={6}>
            {draft.files.map((file) => (
              <Pill
                key={file.x}
                withRemoveButton
                onRemove={() => detach(file)}
                removeButtonProps={{
                  "aria-label": `Remove ${file.filename}`,
                  "aria-hidden": false,
                  tabIndex: 0,
                }}
              >
                {file.filename}
              </Pill>
            ))}
            {uploads > 0 && <Loader size="xs" role="progressbar" aria-label="Uploading" />}
          </Group>
        )}
        <Group gap={6} wrap="nowrap">
          <FileButton multiple resetRef={resetFileInput} onChange={attach}>
            {(props) => <IconButton icon={Paperclip} label="Attach files" {...props} />}
          </FileButton>
          <Textarea
            ref={input}
            flex={1}
            variant="unstyled"
            radius={0}
            autosize
            maxRows={10}
            autoFocus={hasKeyboard}
            placeholder={label}
            aria-label={label}
            aria-activedescendant={mentions.activeId}
            value={draft.text}
            onChange={(event) => handleInput(event.target.value)}
            onSelect={mentions.update}
            onKeyDown={handleKey}
            onPaste={(event) => handleTransfer(event, event.clipboardData)}
            onDrop={(event) => handleTransfer(event, event.dataTransfer)}
          />
          <ActionIcon
            variant="filled"
            color="yellow"
            size={30}
            aria-label="Send"
            disabled={!canSend}
            onClick={send}
          >
            <SendHorizontal />
          </ActionIcon>
        </Group>
      </div>
      <Typing channel={channel} thread={thread} />
    </>
  );
}

function Typing({ channel, thread }: ComposerProps) {
  const events = useFeed(channel.id, ({ typing }) => typing.filter((event) => threadRoot(event) === thread));
  const names = useProfiles(events.map(({ pubkey }) => pubkey)).map(({ name }) => name);
  return (
    <Text size="xs" c="dimmed" h={24} lh="24px" px="xl" flex="none" truncate>
      {names.length > 0 && `${names.join(", ")} ${names.length === 1 ? "is" : "are"} typing…`}
    </Text>
  );
}
