import "./canvas.css";
import { Button, Group, Text } from "@mantine/core";
import { Lock, NotebookText } from "lucide-react";
import { useEffect, useMemo, useRef, useState } from "react";
import { Link } from "wouter";
import { maxTextLength, TextEditor } from "../chat/composer/TextEditor";
import { RichText } from "../chat/content/RichText";
import { Audience } from "../chat/members/Audience";
import { t, tRich } from "../i18n";
import { codeOf } from "../relay/errors";
import { authorOf, type Event, isHex32, Kind } from "../relay/events";
import { query } from "../relay/http";
import { submit, subscribe } from "../relay/socket";
import { type Channel, channelPath, useChannel, useChannelLoading } from "../state/channels";
import { canvasDraftId, type Draft, emptyDraft, useDraft } from "../state/drafts";
import { sendMessage } from "../state/outbox";
import { mayPost } from "../state/posting";
import { cleanText, merge } from "../text/merge";
import { ActionButton, openDialog, showError } from "../ui/actions";
import { useChannelLabel } from "../ui/ChannelLabel";
import { askAboutConflicts } from "../ui/conflicts";
import { formatDateTime } from "../ui/format";
import { Page } from "../ui/layout";
import { modals } from "../ui/modals";
import { Name, PersonBadge } from "../ui/people";
import { Empty, Loading } from "../ui/states";
import { confirmDiscard } from "../ui/useUnsavedGuard";
import { fetchNewest, newer, newestFilter, signVersion, versionOf } from "./store";
import { TaskText } from "./TaskText";
import { applyTicks, type Tick } from "./tasks";
import { saveTick, useTicks } from "./ticks";
import { Versions } from "./Versions";

/** Follows the newest version of a canvas. It is undefined while loading, and null if there is none. */
function useCanvas(channel: string) {
  const [canvas, setCanvas] = useState<Event | null>();
  useEffect(() => {
    const close = subscribe({
      filters: [newestFilter(channel), { kinds: [Kind.HistoryChanged], "#h": [channel], limit: 0 }],
      onEvent: (event) => {
        if (event.kind !== Kind.HistoryChanged) setCanvas((shown) => newer(shown, event));
        else fetchNewest(channel).then(setCanvas, console.warn);
      },
      onStart: () => setCanvas((shown) => shown ?? null),
      onRevoked: () => setCanvas(null),
    });
    return () => void close();
  }, [channel]);
  const reload = async () => {
    const newest = await fetchNewest(channel);
    setCanvas(newest);
    return newest;
  };
  return { canvas, setCanvas, reload };
}

/** A channel's shared Markdown document (kind 40100). */
export function Canvas({ id }: { id: string }) {
  const channel = useChannel(id);
  const loading = useChannelLoading(id);
  if (channel) return <Document channel={channel} />;
  return (
    <Page title={t("Canvas")}>
      {loading ? <Loading /> : <Empty icon={Lock} title={t("This channel is not available")} />}
    </Page>
  );
}

function announceEmptying({ id, layout }: Channel) {
  const kind = layout === "forum" ? Kind.ForumPost : Kind.Chat;
  const text = "I emptied the canvas. Its earlier text is under **Versions** there.";
  sendMessage({ channel: id, kind, text, tags: [], files: [], draftId: `canvas:${id}` }, { tags: [] });
}

/** How often a save merges again after another one has overtaken it. */
const maxAttempts = 4;

type Edit = Pick<Draft, "text" | "base">;

/** Returns the text of a version. It is empty if the version has been deleted. */
async function textOf(version: string): Promise<string> {
  const [event] = isHex32(version) ? await query({ kinds: [Kind.Canvas], ids: [version] }) : [];
  return event?.content ?? "";
}

function Document({ channel }: { channel: Channel }) {
  const input = useRef<HTMLTextAreaElement>(null);
  const { canvas, setCanvas, reload } = useCanvas(channel.id);
  const label = useChannelLabel(channel.id);
  const [draft, update] = useDraft(canvasDraftId(channel.id));
  const [busy, setBusy] = useState(false);
  const [picked, setPicked] = useState<Event>();
  const ticks = useTicks(channel.id);
  const ticked = useMemo(() => applyTicks(canvas?.content ?? "", ticks).text, [canvas, ticks]);
  const version = versionOf(canvas);
  const outdated = draft.base !== version;
  const empties = Boolean(canvas?.content.trim()) && !draft.text.trim();
  const close = () => update(() => emptyDraft);
  const back = () => setPicked(undefined);

  const store = async (text: string, replaced = canvas) => {
    const saved = await signVersion(channel, text, replaced);
    await submit(saved);
    setCanvas((shown) => newer(shown, saved));
    return saved;
  };
  const onTick = (tick: Tick) =>
    canvas && saveTick(channel, canvas, tick, (next) => setCanvas((shown) => newer(shown, next)));
  const storeWithoutDraft = (text: string) =>
    store(text).catch(async (error) => {
      if (codeOf(error) !== "stale_version") throw error;
      await reload();
      throw new Error(t("Someone has just changed the canvas. Check it, and try again."));
    });
  const openVersions = () => {
    const pick = (chosen: Event) => {
      setPicked(chosen.id === version ? undefined : chosen);
      modals.closeAll();
    };
    openDialog(t("Versions"), <Versions channel={channel} onPick={pick} onDeleted={back} />);
  };
  /** Saves an edit on top of a version, unless the user must first choose between conflicting lines. */
  const mergeInto = async (current: Event | null | undefined, edit: Edit) => {
    const base = versionOf(current);
    const theirs = current?.content ?? "";
    const parts = merge(edit.text, edit.base === base ? theirs : await textOf(edit.base), theirs);
    const merged = cleanText(parts);
    if (merged === undefined) {
      return askAboutConflicts(parts, t("Save canvas"), (text) => {
        update(() => ({ text, base }));
        return save({ text, base }, current);
      });
    }
    if (merged.length > maxTextLength) throw new Error(t("This canvas is too long."));
    const saved = await store(merged, current);
    // The user may have typed more in the meantime, into a text that lacks the merged changes.
    update(({ text }) =>
      text === edit.text ? emptyDraft : { base: merged === edit.text ? saved.id : edit.base },
    );
    if (current?.content.trim() && !merged.trim()) announceEmptying(channel);
  };
  const save = async (edit: Edit, current = canvas) => {
    const attempt = (version: typeof canvas, count: number): Promise<void> =>
      mergeInto(version, edit).catch(async (error) => {
        if (codeOf(error) !== "stale_version") throw error;
        if (count === maxAttempts)
          throw new Error(t("Someone has just changed the canvas. Check it, and try again."));
        return attempt(await reload(), count + 1);
      });
    if (busy) return;
    setBusy(true);
    await attempt(current, 1).catch(showError);
    setBusy(false);
  };
  const cancel = () => (draft.text === (canvas?.content ?? "") ? close() : confirmDiscard(close));

  const editor = draft.base && (
    <TextEditor
      input={input}
      label={t("Canvas")}
      channel={channel}
      draft={draft}
      update={update}
      multiline
      autoFocus
      minRows={12}
      maxRows={24}
      onSubmit={() => save(draft)}
      actions={
        <>
          <Button size="compact-sm" variant="default" onClick={cancel}>
            {t("Cancel")}
          </Button>
          <Button size="compact-sm" loading={busy} onClick={() => save(draft)}>
            {t("Save")}
          </Button>
        </>
      }
    />
  );
  const actions = (
    <>
      <Button component={Link} to={channelPath(channel.id)} size="xs" variant="default">
        {t("Messages")}
      </Button>
      {canvas !== undefined && !editor && !picked && mayPost(channel) && (
        <Button size="xs" onClick={() => update(() => ({ text: ticked, base: version }))}>
          {t("Edit canvas")}
        </Button>
      )}
    </>
  );
  if (picked) {
    return (
      <Page title={t("Canvas")} subtitle={label} actions={actions}>
        <div className="canvas">
          <Group gap="xs">
            <Text fw={600} mr="auto">
              {t("Earlier version")}
            </Text>
            <Button size="xs" variant="default" onClick={back}>
              {t("Show current")}
            </Button>
            {mayPost(channel) && picked.content.trim() && (
              <ActionButton variant="filled" action={() => storeWithoutDraft(picked.content).then(back)}>
                {t("Restore")}
              </ActionButton>
            )}
          </Group>
          <Version canvas={picked} onVersions={openVersions} />
        </div>
      </Page>
    );
  }
  return (
    <Page title={t("Canvas")} subtitle={label} actions={actions}>
      {canvas === undefined ? (
        <Loading />
      ) : (
        <div className="canvas">
          {editor && <Audience channel={channel} />}
          {editor}
          {editor && empties && (
            <Text data-tone="warn">
              {t("Saving empties the canvas, and posts a message from you that says so.")}
            </Text>
          )}
          {editor && canvas && outdated && !busy && (
            <Text role="alert" data-tone="warn">
              {tRich(
                "{name} saved the version below while you were editing. Saving merges your changes into it.",
                {
                  name: <Name pubkey={canvas.pubkey} />,
                },
              )}
            </Text>
          )}
          {(!editor || (outdated && !busy)) && (
            <Version
              canvas={canvas && { ...canvas, content: ticked }}
              isSaving={ticks.length > 0}
              onTick={editor || !mayPost(channel) ? undefined : onTick}
              onVersions={openVersions}
            />
          )}
        </div>
      )}
    </Page>
  );
}

interface VersionProps {
  canvas: Event | null;
  isSaving?: boolean;
  /** Without it, the tasks are read-only. */
  onTick?(tick: Tick): void;
  onVersions(): void;
}

function Version({ canvas, isSaving, onTick, onVersions }: VersionProps) {
  const empty = (
    <Empty icon={NotebookText} title={t("This canvas is empty")}>
      {t("Keep the channel's notes, links and decisions here. Everyone who can post can edit them.")}
    </Empty>
  );
  if (!canvas) return empty;
  const text = canvas.content;
  const body = onTick ? <TaskText text={text} onTick={onTick} /> : <RichText text={text} />;
  const author = (
    <>
      <Name pubkey={authorOf(canvas)} bare /> <PersonBadge pubkey={authorOf(canvas)} />
    </>
  );
  const time = formatDateTime(canvas.created_at);
  return (
    <>
      <Group gap="xs" justify="space-between" wrap="nowrap">
        <Text size="xs" c="dimmed">
          {text.trim()
            ? tRich("Edited by {author} on {time}", { author, time })
            : tRich("Emptied by {author} on {time}", { author, time })}
        </Text>
        {/* It keeps its space, so that the tasks below do not move between two clicks. */}
        <Text
          size="xs"
          data-tone="warn"
          flex="none"
          ml="auto"
          style={{ visibility: isSaving ? undefined : "hidden" }}
        >
          {t("Saving…")}
        </Text>
        <Button size="xs" variant="default" flex="none" onClick={onVersions}>
          {t("Versions")}
        </Button>
      </Group>
      <div className="card">{text.trim() ? body : empty}</div>
    </>
  );
}
