import { CloseButton, FileButton, Group, Progress, Text } from "@mantine/core";
import { FileText, Paperclip, RotateCw } from "lucide-react";
import { type ClipboardEvent, type RefObject, useEffect, useEffectEvent, useRef } from "react";
import { t } from "../../i18n";
import { thumbnailOf, useImage } from "../../relay/blobs";
import { type Attachment, nameOf, withFile } from "../../relay/media";
import type { Draft, UpdateDraft } from "../../state/drafts";
import {
  endTransfer,
  runTransfers,
  startTransfers,
  type Transfer,
  transfersOf,
  useTransfers,
} from "../../state/uploads";
import { Form, IconButton, showError } from "../../ui/actions";
import { describeError } from "../../ui/format";
import { modals } from "../../ui/modals";
import { postponeReloadWhile } from "../../ui/reload";

const paneSelector = "section:has(.composer)";

postponeReloadWhile(() => useTransfers.getState().length > 0);

/** Returns the message box or editor under the pointer, or else the message box of that pane or the last. */
function dropTarget({ target }: DragEvent) {
  const closest = (selector: string) => (target instanceof Element ? target.closest(selector) : null);
  return (
    closest(".composer") ?? [...(closest(paneSelector) ?? document).querySelectorAll(".composer")].at(-1)
  );
}

/** Passes on the dropped files that are meant for input. */
function useDrop(input: RefObject<HTMLElement | null>, onFiles: (files: File[]) => void) {
  const handleDrag = useEffectEvent((event: DragEvent) => {
    if (!event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault(); // the browser would open the file
    const pane = input.current?.closest("section");
    const target = dropTarget(event);
    const isTarget = target?.contains(input.current);
    // The style sheet shows the attribute's value.
    if (pane?.contains(target ?? null) && event.type === "dragover")
      pane.setAttribute("data-dropping", t("Drop files to attach them"));
    else pane?.removeAttribute("data-dropping");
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

/** Asks whether to send a photo or video with its metadata. Closing the dialog means no. */
const confirmOriginal = ({ name }: File) =>
  new Promise<boolean>((resolve) => {
    const accept = () => {
      resolve(true);
      modals.close(id);
    };
    const id = modals.open({
      title: t("Send the original?"),
      onClose: () => resolve(false),
      children: (
        <Form submit={t("Send original")} irreversible onSubmit={accept}>
          <Text>
            {t("{name} may show where it was taken. The relay cannot remove the location from this file.", {
              name,
            })}
          </Text>
        </Form>
      ),
    });
  });

interface Options {
  input: RefObject<HTMLElement | null>;
  draftId: string;
  draft: Draft;
  update: UpdateDraft;
}

/** Attaches the files that are chosen, pasted or dropped to a draft. */
export function useUploads({ input, draftId, draft, update }: Options) {
  const resetButton = useRef<() => void>(null);
  const transfers = transfersOf(draftId, useTransfers());
  const without = (files: Attachment[], file: Attachment) => files.filter(({ x }) => x !== file.x);

  const attach = (files: File[]) => {
    resetButton.current?.();
    const onUploaded = (file: Attachment) => update((draft) => ({ files: withFile(draft.files, file) }));
    const onFailed = ({ name }: File, error: unknown) =>
      showError(t("{file}: {error}", { file: name, error: describeError(error) }));
    startTransfers(files, { id: draftId, onUploaded, onFailed }, confirmOriginal);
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
    attach(files);
  };

  const button = (
    <FileButton multiple resetRef={resetButton} onChange={attach}>
      {(props) => <IconButton icon={Paperclip} label={t("Attach files")} {...props} />}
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
        <Uploading key={transfer.id} transfer={transfer} inDraft />
      ))}
    </Group>
  );
  return { busy: transfers.length > 0, button, list, handlePaste };
}

/** A file with the progress of its upload. In a draft, it can be canceled, and retried after a failure. */
export function Uploading({ transfer, inDraft }: { transfer: Transfer; inDraft?: boolean }) {
  const { file, progress, error, isPaused } = transfer;
  const { name } = file;
  const hasFailed = inDraft && Boolean(error);
  return (
    <div className="pending-file">
      <span className="icon-tile">
        <FileText />
      </span>
      <div className="upload-progress">
        <Text size="xs" truncate>
          {name}
        </Text>
        {isPaused || hasFailed ? (
          <Text role="status" size="xs" data-tone={isPaused ? "warn" : "bad"}>
            {isPaused ? t("Waiting for the connection…") : describeError(error)}
          </Text>
        ) : (
          <Progress
            size="sm"
            mt={4}
            value={Math.round(progress * 100)}
            aria-label={t("Uploading {name}", { name })}
          />
        )}
      </div>
      {hasFailed && (
        <IconButton icon={RotateCw} label={t("Retry")} onClick={() => runTransfers([transfer])} />
      )}
      {inDraft && (
        <CloseButton
          aria-label={t("Cancel the upload of {name}", { name })}
          onClick={() => endTransfer(transfer)}
        />
      )}
    </div>
  );
}

function PendingFile({ file, onRemove }: { file: Attachment; onRemove(): void }) {
  const image = useImage(file.thumb && thumbnailOf(file.x)).data;
  return (
    <div className="pending-file">
      <span className="icon-tile">{image ? <img src={image} alt="" /> : <FileText />}</span>
      <Text size="xs" truncate>
        {nameOf(file)}
      </Text>
      <CloseButton aria-label={t("Remove {name}", { name: nameOf(file) })} onClick={onRemove} />
    </div>
  );
}
