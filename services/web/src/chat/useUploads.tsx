import { CloseButton, FileButton, Group, Progress, Text } from "@mantine/core";
import { FileText, Paperclip } from "lucide-react";
import { type ClipboardEvent, type RefObject, useEffect, useEffectEvent, useRef } from "react";
import { create } from "zustand";
import { thumbnailOf, useImage } from "../relay/blobs";
import { type Attachment, upload } from "../relay/media";
import { IconButton, showError, showWarning } from "../ui/actions";
import { describeError } from "../ui/format";
import { postponeReloadWhile } from "../ui/reload";
import type { Draft, UpdateDraft } from "./useDraft";

const paneSelector = "section:has(.composer)";

interface Transfer {
  id: number;
  /** The ID of the draft that receives the file. */
  draft: string;
  file: File;
  /** From 0 to 1. */
  progress: number;
  controller: AbortController;
}

/** The unfinished uploads. They continue while the user is in another channel. */
const useTransfers = create<Transfer[]>(() => []);
let lastId = 0;

postponeReloadWhile(() => useTransfers.getState().length > 0);

const changeTransfers = (change: (all: Transfer[]) => Transfer[]) => useTransfers.setState(change, true);

const removeTransfer = ({ id }: Transfer) => changeTransfers((all) => all.filter((other) => other.id !== id));

/** Returns the stored file, or undefined if the upload failed or was canceled. */
function run({ id, file, controller: { signal } }: Transfer) {
  const onProgress = (progress: number) =>
    changeTransfers((all) => all.map((other) => (other.id === id ? { ...other, progress } : other)));
  return upload(file, { warn: showWarning, onProgress, signal }).catch((error) => {
    if (!signal.aborted) showError(`${file.name}: ${describeError(error)}`);
    return undefined;
  });
}

/** Passes on the files that are dropped on input's pane. The last pane also takes those dropped elsewhere. */
function useDrop(input: RefObject<HTMLElement | null>, onFiles: (files: File[]) => void) {
  const handleDrag = useEffectEvent((event: DragEvent) => {
    if (!event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault(); // the browser would open the file
    const pane = input.current?.closest("section");
    const pointed = event.target instanceof Element ? event.target.closest(paneSelector) : null;
    const isTarget = pane === (pointed ?? [...document.querySelectorAll(paneSelector)].at(-1));
    pane?.toggleAttribute("data-dropping", isTarget && event.type === "dragover");
    if (isTarget && event.type === "drop") onFiles([...event.dataTransfer.files]);
  });
  useEffect(() => {
    const controller = new AbortController();
    for (const type of ["dragover", "dragleave", "drop"] as const) {
      addEventListener(type, (event) => handleDrag(event), { signal: controller.signal });
    }
    return () => controller.abort();
  }, []);
}

interface Options {
  input: RefObject<HTMLElement | null>;
  draftId: string;
  draft: Draft;
  update: UpdateDraft;
  /** Called when an upload fails or is canceled. */
  onIncomplete(): void;
}

/** Attaches the files that are chosen, pasted or dropped to a draft. */
export function useUploads({ input, draftId, draft, update, onIncomplete }: Options) {
  const resetButton = useRef<() => void>(null);
  const transfers = useTransfers().filter((transfer) => transfer.draft === draftId);
  const without = (files: Attachment[], file: Attachment) => files.filter(({ x }) => x !== file.x);

  const attach = async (files: File[]) => {
    resetButton.current?.();
    const added = files.map((file) => ({
      id: ++lastId,
      draft: draftId,
      file,
      progress: 0,
      controller: new AbortController(),
    }));
    changeTransfers((all) => [...all, ...added]);
    for (const transfer of added) {
      const uploaded = await run(transfer);
      if (uploaded) update((draft) => ({ files: [...without(draft.files, uploaded), uploaded] }));
      else if (!transfer.controller.signal.aborted) onIncomplete();
      removeTransfer(transfer);
    }
  };
  const cancel = (transfer: Transfer) => {
    onIncomplete();
    transfer.controller.abort();
    removeTransfer(transfer);
  };
  useDrop(input, attach);

  // Spreadsheets and editors add a picture of the copied text. File managers and browsers add the
  // name or the address of the copied file.
  const handlePaste = (event: ClipboardEvent) => {
    const files = [...event.clipboardData.files];
    const lines = event.clipboardData
      .getData("text/plain")
      .split(/[\r\n]+/)
      .filter(Boolean);
    const isLabel = (line: string) =>
      /^(https?|file):\S+$/.test(line) || files.some(({ name }) => line.endsWith(name));
    if (files.length === 0 || !lines.every(isLabel)) return;
    event.preventDefault();
    void attach(files);
  };

  const button = (
    <FileButton multiple resetRef={resetButton} onChange={attach}>
      {(props) => <IconButton icon={Paperclip} label="Attach files" {...props} />}
    </FileButton>
  );
  const list = (draft.files.length > 0 || transfers.length > 0) && (
    <Group gap={8} py={6}>
      {draft.files.map((file) => (
        <PendingFile
          key={file.x}
          file={file}
          onRemove={() => update(({ files }) => ({ files: without(files, file) }))}
        />
      ))}
      {transfers.map((transfer) => (
        <Uploading key={transfer.id} transfer={transfer} onCancel={() => cancel(transfer)} />
      ))}
    </Group>
  );
  return { busy: transfers.length > 0, button, list, handlePaste };
}

function Uploading({ transfer: { file, progress }, onCancel }: { transfer: Transfer; onCancel(): void }) {
  return (
    <div className="pending-file">
      <span className="icon-tile">
        <FileText />
      </span>
      <div className="upload-progress">
        <Text size="xs" truncate>
          {file.name}
        </Text>
        <Progress size="sm" mt={4} value={Math.round(progress * 100)} aria-label={`Uploading ${file.name}`} />
      </div>
      <CloseButton aria-label={`Cancel the upload of ${file.name}`} onClick={onCancel} />
    </div>
  );
}

function PendingFile({ file, onRemove }: { file: Attachment; onRemove(): void }) {
  const image = useImage(file.thumb && thumbnailOf(file.x)).data;
  return (
    <div className="pending-file">
      <span className="icon-tile">{image ? <img src={image} alt="" /> : <FileText />}</span>
      <Text size="xs" truncate>
        {file.filename}
      </Text>
      <CloseButton aria-label={`Remove ${file.filename}`} onClick={onRemove} />
    </div>
  );
}
