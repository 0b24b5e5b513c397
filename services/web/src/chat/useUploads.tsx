import { CloseButton, FileButton, Group, Loader, Text } from "@mantine/core";
import { FileText, Paperclip } from "lucide-react";
import { type ClipboardEvent, type RefObject, useEffect, useEffectEvent, useRef, useState } from "react";
import { type Attachment, isRasterImage, upload, useImage } from "../relay/media";
import { IconButton, showError, showWarning } from "../ui/actions";
import type { Draft, UpdateDraft } from "./useDraft";

const paneSelector = "section:has(.composer)";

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

/** Attaches the files that are chosen, pasted or dropped to a draft. */
export function useUploads(input: RefObject<HTMLElement | null>, draft: Draft, update: UpdateDraft) {
  const resetButton = useRef<() => void>(null);
  const [uploads, setUploads] = useState(0);
  const without = (files: Attachment[], file: Attachment) => files.filter(({ x }) => x !== file.x);

  const attach = async (files: File[]) => {
    resetButton.current?.();
    setUploads((count) => count + files.length);
    for (const file of files) {
      const uploaded = await upload(file, showWarning).catch(showError);
      if (uploaded) update((draft) => ({ files: [...without(draft.files, uploaded), uploaded] }));
      setUploads((count) => count - 1);
    }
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
  const list = (draft.files.length > 0 || uploads > 0) && (
    <Group gap={8} py={6}>
      {draft.files.map((file) => (
        <PendingFile
          key={file.x}
          file={file}
          onRemove={() => update(({ files }) => ({ files: without(files, file) }))}
        />
      ))}
      {uploads > 0 && <Loader size="xs" role="progressbar" aria-label="Uploading" />}
    </Group>
  );
  return { busy: uploads > 0, button, list, handlePaste };
}

function PendingFile({ file, onRemove }: { file: Attachment; onRemove(): void }) {
  const image = useImage(isRasterImage(file.m) ? `${file.x}.thumb.jpg` : undefined).data;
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
