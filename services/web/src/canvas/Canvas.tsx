import "./canvas.css";
import { Button, Text } from "@mantine/core";
import { Lock, NotebookText } from "lucide-react";
import { useEffect, useRef, useState } from "react";
import { Link } from "wouter";
import { useChannelLabel } from "../chat/ChannelLabel";
import { RichText } from "../chat/RichText";
import { maxTextLength, TextEditor } from "../chat/TextEditor";
import { emptyDraft, useDraft } from "../chat/useDraft";
import { codeOf } from "../relay/errors";
import { type Event, Kind, now, oldestFirst } from "../relay/events";
import { nonceTag, query } from "../relay/http";
import { sign } from "../relay/session";
import { submit, subscribe } from "../relay/socket";
import { type Channel, channelPath, ensureJoined, useChannel, useChannelLoading } from "../state/channels";
import { openForm, showError, showWarning } from "../ui/actions";
import { formatDateTime } from "../ui/format";
import { Page } from "../ui/layout";
import { Name } from "../ui/people";
import { Empty, Loading } from "../ui/states";

const newer = (shown: Event | null | undefined, event: Event) =>
  shown && oldestFirst(shown, event) > 0 ? shown : event;

/** Follows the newest version of a canvas. It is undefined while loading, and null if there is none. */
function useCanvas(channel: string) {
  const [canvas, setCanvas] = useState<Event | null>();
  useEffect(() => {
    const close = subscribe({
      filters: [{ kinds: [Kind.Canvas], "#h": [channel], limit: 1 }],
      onEvent: (event) => setCanvas((shown) => newer(shown, event)),
      onStart: () => setCanvas((shown) => shown ?? null),
      onRevoked: () => setCanvas(null),
    });
    return () => void close();
  }, [channel]);
  const reload = async () => {
    const [newest] = await query({ kinds: [Kind.Canvas], "#h": [channel], limit: 1 });
    setCanvas(newest ?? null);
  };
  return { canvas, setCanvas, reload };
}

/** A channel's shared Markdown document (kind 40100). */
export default function Canvas({ id }: { id: string }) {
  const channel = useChannel(id);
  const loading = useChannelLoading(id);
  if (channel) return <Document channel={channel} />;
  return (
    <Page title="Canvas">
      {loading ? <Loading /> : <Empty icon={Lock} title="This channel is not available" />}
    </Page>
  );
}

function Document({ channel }: { channel: Channel }) {
  const input = useRef<HTMLTextAreaElement>(null);
  const { canvas, setCanvas, reload } = useCanvas(channel.id);
  const label = useChannelLabel(channel.id);
  const [draft, update] = useDraft(`canvas:${channel.id}`);
  const [busy, setBusy] = useState(false);
  const version = canvas?.id ?? "none";
  const outdated = draft.base !== version;
  const close = () => update(() => emptyDraft);

  const replace = async () => {
    const tags = [["h", channel.id], ["expected-revision", version], nonceTag()];
    const saved = await sign(Kind.Canvas, tags, draft.text, Math.max(now(), (canvas?.created_at ?? 0) + 1));
    await submit(saved);
    setCanvas((shown) => newer(shown, saved));
    // The user may have typed more in the meantime.
    update(({ text }) => (text === saved.content ? emptyDraft : { base: saved.id }));
  };
  const explain = (error: unknown) => {
    if (codeOf(error) !== "stale_version") return showError(error);
    showWarning("The canvas changed while you were editing. Your text is still here, but it is not saved.");
    return reload().catch(showError);
  };
  const save = async () => {
    if (busy) return;
    if (draft.text.length > maxTextLength) return showError("This canvas is too long.");
    setBusy(true);
    await ensureJoined(channel).catch(console.warn); // most open channels also accept non-members' events
    await replace().catch(explain);
    setBusy(false);
  };
  const cancel = () => {
    if (draft.text === (canvas?.content ?? "")) return close();
    openForm({
      title: "Discard your changes?",
      body: "They have not been saved.",
      submit: "Discard",
      destructive: true,
      onSubmit: close,
    });
  };

  const editor = draft.base && (
    <TextEditor
      input={input}
      label="Canvas"
      channel={channel}
      draft={draft}
      update={update}
      multiline
      autoFocus
      minRows={12}
      maxRows={24}
      onSubmit={() => outdated || save()}
      actions={
        <>
          <Button size="compact-sm" variant="default" onClick={cancel}>
            Cancel
          </Button>
          <Button size="compact-sm" loading={busy} onClick={save}>
            {outdated && !busy ? "Replace their version" : "Save"}
          </Button>
        </>
      }
    />
  );
  const actions = (
    <>
      <Button component={Link} to={channelPath(channel.id)} size="xs" variant="default">
        Messages
      </Button>
      {canvas !== undefined && !editor && !channel.archived && (
        <Button size="xs" onClick={() => update(() => ({ text: canvas?.content ?? "", base: version }))}>
          Edit canvas
        </Button>
      )}
    </>
  );
  return (
    <Page title="Canvas" subtitle={label} actions={actions}>
      {canvas === undefined ? (
        <Loading />
      ) : (
        <div className="canvas">
          {editor}
          {editor && canvas && outdated && !busy && (
            <Text role="alert" data-tone="warn">
              <Name pubkey={canvas.pubkey} /> saved the version below while you were editing.
            </Text>
          )}
          {(!editor || (outdated && !busy)) && <Version canvas={canvas} />}
        </div>
      )}
    </Page>
  );
}

function Version({ canvas }: { canvas: Event | null }) {
  if (!canvas?.content) {
    return (
      <Empty icon={NotebookText} title="This canvas is empty">
        Keep the channel's notes, links and decisions here. Everyone in the channel can edit them.
      </Empty>
    );
  }
  return (
    <div className="card">
      <RichText text={canvas.content} />
      <Text size="xs" c="dimmed" mt="lg">
        Last edited by <Name pubkey={canvas.pubkey} /> on {formatDateTime(canvas.created_at)}
      </Text>
    </div>
  );
}
