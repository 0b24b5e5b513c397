import { Box, Button, Text } from "@mantine/core";
import { type KeyboardEvent, useEffect, useRef, useState } from "react";
import { create } from "zustand";
import { createJSONStorage, persist } from "zustand/middleware";
import { t } from "../../i18n";
import { type Event, Kind, now, oldestFirst, tagsNamed } from "../../relay/events";
import { type Attachment, attachmentTags, currentVersion, withAttachmentLinks } from "../../relay/media";
import { me } from "../../relay/session";
import { publish, queryStored } from "../../relay/socket";
import type { Channel } from "../../state/channels";
import { emojiIn, emojiTag, loadEmojiTags } from "../../state/customEmoji";
import { type Draft, emptyDraft, type UpdateDraft } from "../../state/drafts";
import { loadMentionTags, useMentions } from "../../state/mentions";
import { linkedIds, quotedId } from "../../state/quotes";
import { endTransfer, transfersOf } from "../../state/uploads";
import { findReferences } from "../../text/markup";
import { cleanText, merge } from "../../text/merge";
import { showError } from "../../ui/actions";
import { askAboutConflicts } from "../../ui/conflicts";
import { focusMessageBox } from "../../ui/messageBox";
import { confirmDiscard } from "../../ui/useUnsavedGuard";
import { Card, CardWarning } from "../content/Card";
import { syntaxOf, taggedPeople, useTagged } from "../content/RichText";
import { withoutEmptyItem } from "./listItems";
import { maxTextLength, TextEditor } from "./TextEditor";
import { useUploads } from "./useUploads";

type Version = ReturnType<typeof currentVersion>;

interface Changes extends Partial<Draft> {
  /** The version of the message that the user has changed. */
  from?: Version;
  /** Set once the changes have been merged with a newer edit. */
  isMerged?: boolean;
}

const isIn = (files: Attachment[]) => (file: Attachment) => files.some(({ x }) => x === file.x);

/** Returns their files, with those that mine has added to base or removed from it. */
const mergeFiles = (mine: Attachment[], base: Attachment[], theirs: Attachment[]) => [
  ...theirs.filter((file) => isIn(mine)(file) || !isIn(base)(file)),
  ...mine.filter((file) => !isIn([...base, ...theirs])(file)),
];

/** The changes to each message that is being edited. They outlast a reload, and a row that scrolls away. */
const useEdits = create(
  persist<Record<string, Changes | undefined>>(() => ({}), {
    name: "edits",
    storage: createJSONStorage(() => sessionStorage),
  }),
);

/** The editor that takes the focus when it appears. One that scrolls back into view must not. */
let focusKey: string | undefined;

/** Identifies a row. The first message of a thread has one in each pane. */
export const editKey = (message: Event, inThread: boolean) => `${message.id}:${inThread}`;

export const isEditable = (message: Event) => message.pubkey === me() && message.kind !== Kind.MessageDiff;

export const useIsEditing = (key: string) => useEdits((edits) => Boolean(edits[key]));

export function startEditing(key: string) {
  focusKey = key;
  useEdits.setState((edits) => ({ [key]: edits[key] ?? {} }));
}

/** Edits the last of the user's messages among the rows that a pane has rendered. */
export function editLastMessage(pane: Element | null) {
  const row = [...(pane?.querySelectorAll<HTMLElement>("[data-edit-key]") ?? [])].at(-1);
  row?.querySelector("textarea")?.focus();
  if (row?.dataset.editKey) startEditing(row.dataset.editKey);
}

interface EditorProps {
  id: string;
  message: Event;
  edit?: Event;
  channel: Channel;
}

/** Replaces the text and the attachments of a message while its author edits them. */
export function MessageEditor({ id, message, edit, channel }: EditorProps) {
  const input = useRef<HTMLTextAreaElement>(null);
  const [busy, setBusy] = useState(false);
  const current = edit ?? message;
  const { text, files } = currentVersion(message, edit);
  const syntax = syntaxOf(message);
  const named = useTagged(message, edit).filter(({ image }) => !image);
  const initial = { ...emptyDraft, text, files, picked: findReferences(text, named, syntax) };
  const draft = { ...initial, ...useEdits((edits) => edits[id]) };
  const update: UpdateDraft = (change) =>
    useEdits.setState((edits) => {
      const changes = { text, files, from: { text, files }, ...edits[id] };
      return { [id]: { ...changes, ...change({ ...initial, ...changes }) } };
    });
  const mentions = useMentions(channel, draft, syntax);
  const uploads = useUploads({ input, draftId: id, draft, update });
  const content = withAttachmentLinks(withoutEmptyItem(draft.text), draft.files);
  const quote = quotedId(message);
  const canSave = Boolean(content || quote);
  const removesFile = !(draft.from?.files ?? files).every(isIn(draft.files));

  useEffect(() => {
    if (focusKey !== id || !input.current) return;
    focusKey = undefined;
    input.current.focus();
    input.current.setSelectionRange(input.current.value.length, input.current.value.length);
    input.current.closest("article")?.scrollIntoView({ block: "nearest" });
  }, [id]);

  const end = () => {
    transfersOf(id).forEach(endTransfer);
    useEdits.setState({ [id]: undefined });
  };
  const close = () => {
    focusMessageBox(input.current);
    end();
  };

  const cancel = () => {
    const from = draft.from ?? { text, files };
    const hasWork = draft.text !== from.text || uploads.busy || !draft.files.every(isIn(from.files));
    return hasWork ? confirmDiscard(close) : close();
  };

  /**
   * Puts the user's changes on top of a version that was saved elsewhere. The user then saves again,
   * which replaces stored.
   */
  const mergeWith = (theirs: Version, from: Version, stored = theirs) => {
    const apply = (text: string) => {
      const files = mergeFiles(draft.files, from.files, theirs.files);
      useEdits.setState((edits) => ({ [id]: { ...edits[id], text, files, from: stored, isMerged: true } }));
      input.current?.focus();
    };
    const parts = merge(draft.text, from.text, theirs.text);
    const merged = cleanText(parts);
    if (merged === undefined) askAboutConflicts(parts, t("Continue"), apply);
    else apply(merged);
  };

  const save = async () => {
    if (uploads.busy) return showError(t("Save again when the files are uploaded."));
    if (busy || !canSave) return;
    if (content === withAttachmentLinks(text, files)) return close();
    if (content.length > maxTextLength) return showError(t("This message is too long."));
    const isNew = ([name, value]: string[]) =>
      !message.tags.some((tag) => tag[0] === name && tag[1] === value);
    // A p tag would notify the people whom an earlier edit has mentioned again.
    const repeated = (tag: string[]) =>
      tag[0] === "p" && edit && taggedPeople(edit).includes(tag[1] ?? "")
        ? ["mention", ...tag.slice(1)]
        : tag;
    const known = mentions.finish();
    // An emoji keeps its image, even if it has since been removed.
    const kept = emojiIn(current).filter(({ code }) => content.includes(code));
    const edits = { kinds: [Kind.MessageEdit], "#h": [channel.id], "#e": [message.id] };
    setBusy(true);
    focusMessageBox(input.current); // what is typed while the relay answers is the next message
    try {
      const [mentioned, emoji, [newest]] = await Promise.all([
        known.pending ? loadMentionTags(known.pending) : known.tags,
        loadEmojiTags(content),
        queryStored({ ...edits, limit: 1 }),
      ]);
      const theirs = currentVersion(message, newest);
      const from = draft.from ?? { text, files };
      if (withAttachmentLinks(theirs.text, theirs.files) !== withAttachmentLinks(from.text, from.files))
        return mergeWith(theirs, from);
      const tags = [
        ["h", channel.id],
        ["e", message.id],
        ...mentioned.filter(isNew).map(repeated),
        ...kept.map(emojiTag),
        ...emoji.filter(([, name]) => !kept.some((old) => old.name === name)),
        ...tagsNamed(message, "syntax"),
        ...attachmentTags(message, draft.files),
      ];
      const since = (newest ?? message).created_at + 1;
      await publish(Kind.MessageEdit, tags, content, Math.max(now(), since));
      // Another edit can have reached the relay after the check. Whichever device saved last finds both.
      const later = await queryStored({ ...edits, since }).catch((): Event[] => []);
      later.sort(oldestFirst);
      const missed = later.findLast((other) => other.content !== content);
      if (missed) mergeWith(currentVersion(message, missed), from, currentVersion(message, later.at(-1)));
      else end();
    } catch (error) {
      showError(error);
    } finally {
      setBusy(false);
    }
  };

  return (
    <TextEditor
      input={input}
      label={t("Edit message")}
      channel={channel}
      draft={draft}
      update={update}
      mentions={mentions}
      syntax={syntax}
      multiline={message.kind === Kind.ForumPost}
      onSubmit={save}
      onKeyDown={({ key }: KeyboardEvent) => key === "Escape" && cancel()}
      onPaste={uploads.handlePaste}
      header={
        <>
          {quote && (
            <Box px={4}>
              <Card id={quote} to={false} />
              <Text size="xs" c="dimmed">
                {t("An edit keeps the quoted message. To remove it, delete your message.")}
              </Text>
            </Box>
          )}
          {draft.isMerged && (
            <Text role="alert" size="xs" data-tone="warn" p={4}>
              {t("This message was edited elsewhere in the meantime. Check the merged text, and save again.")}
            </Text>
          )}
          {uploads.list}
          {removesFile && (
            <Text size="xs" c="dimmed" p={4}>
              {t("A removed file stays in the message's history. To withdraw the file, delete the message.")}
            </Text>
          )}
        </>
      }
      warnings={linkedIds(draft.text).map((id) => <CardWarning key={id} id={id} channel={channel} />)}
      tools={uploads.button}
      actions={
        <>
          <Button size="compact-sm" variant="default" onClick={close}>
            {t("Cancel")}
          </Button>
          <Button size="compact-sm" disabled={!canSave} loading={busy} onClick={save}>
            {t("Save")}
          </Button>
        </>
      }
    />
  );
}
