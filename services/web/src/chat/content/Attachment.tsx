import { Box, Group, Loader, Text, UnstyledButton } from "@mantine/core";
import { Download, FileDiff, FileText, Film, Music, Play } from "lucide-react";
import { type PropsWithChildren, type ReactNode, useEffect, useState } from "react";
import { t } from "../../i18n";
import { thumbnailOf, useBlob, useImage } from "../../relay/blobs";
import { isTransient } from "../../relay/http";
import { type Attachment, isPlayable, isRasterImage, nameOf, openPdf, saveFile } from "../../relay/media";
import { useChannelUnavailable } from "../../state/channels";
import { IconButton, showError } from "../../ui/actions";
import { Boundary } from "../../ui/Boundary";
import { formatBytes } from "../../ui/format";
import { modals } from "../../ui/modals";
import { ImageViewer } from "./ImageViewer";
import { isPatch, isText, TextFile } from "./TextFile";

/** Smaller images are their own preview, which keeps them sharp, animated and transparent. */
const maxOriginalBytes = 100_000;
/** The same for a PNG on a wide screen. It is usually a screenshot, whose text a thumbnail would blur. */
const maxScreenshotBytes = 1_000_000;
/** Larger images without a thumbnail are offered as downloads. */
const maxInlineBytes = 10 << 20;
/** Larger audio and video files are offered as downloads. */
const maxPlayableBytes = 200 << 20;
const thumbnailBox = { width: 320, height: 220 };
const originalBox = { width: 720, height: 450 };

const isOwnPreview = ({ m, size }: Attachment) =>
  Number(size) <=
  (m === "image/png" && matchMedia("(min-width: 48em)").matches ? maxScreenshotBytes : maxOriginalBytes);

/** Returns the size of a preview. Reserving it keeps the list from jumping when the image arrives. */
function previewSize(file: Attachment, isAlone: boolean) {
  const [width = 0, height = 0] = (file.dim ?? "").split("x").map(Number);
  if (!(width > 0 && height > 0)) return thumbnailBox;
  const box = isAlone && isOwnPreview(file) ? originalBox : thumbnailBox;
  const scale = Math.min(1, box.width / width, box.height / height);
  return { width: width * scale, aspectRatio: Math.max(width / height, 0.25) };
}

/** Loads the smallest image that can stand for a file. Not every client lists the thumbnail in the tag. */
function usePreview(file: Attachment) {
  const size = Number(file.size);
  const isImage = isRasterImage(file.m);
  const isSmall = isOwnPreview(file);
  const thumbnail = useImage(isImage && !isSmall ? thumbnailOf(file.x) : undefined);
  const isMissing = ({ error }: { error?: unknown }) => Boolean(error) && !isTransient(error);
  const needsOriginal = isSmall || isMissing(thumbnail);
  const original = useImage(isImage && needsOriginal && size <= maxInlineBytes ? file.x : undefined);
  const unavailable = !isImage || isMissing(original) || (needsOriginal && !(size <= maxInlineBytes));
  return { url: thumbnail.data ?? original.data, unavailable };
}

/** The body of a dialog that shows a file. It closes when the user loses access to the file's channel. */
function Viewer({ channel, children }: PropsWithChildren<{ channel: string }>) {
  const isUnavailable = useChannelUnavailable(channel);
  const [wasUnavailable] = useState(isUnavailable); // a moderator can open a file from outside its channel
  useEffect(() => {
    if (isUnavailable && !wasUnavailable) modals.closeAll();
  }, [isUnavailable, wasUnavailable]);
  return <Boundary>{children}</Boundary>;
}

interface AttachmentProps {
  file: Attachment;
  /** All files of the message. */
  siblings: Attachment[];
  /** The ID of the message's channel. */
  channel: string;
}

/** Shows one of the files of a message. */
export function AttachmentView({ file, siblings, channel }: AttachmentProps) {
  const name = nameOf(file);
  const preview = usePreview(file);
  if (!preview.unavailable) {
    const images = siblings.filter(({ m }) => isRasterImage(m));
    const view = () =>
      modals.open({
        title: t("Image viewer"),
        fullScreen: true,
        radius: 0,
        children: (
          <Viewer channel={channel}>
            <ImageViewer images={images} start={images.indexOf(file)} />
          </Viewer>
        ),
      });
    return (
      <UnstyledButton
        className="image-preview"
        style={previewSize(file, images.length === 1)}
        aria-label={t("View {name}", { name })}
        onClick={view}
      >
        {preview.url && <img src={preview.url} alt={name} />}
      </UnstyledButton>
    );
  }
  if (isText(file)) {
    const view = () =>
      modals.open({
        title: name,
        size: "xl",
        children: (
          <Viewer channel={channel}>
            <TextFile file={file} />
          </Viewer>
        ),
      });
    return (
      <FileCard
        file={file}
        icon={isPatch(file) ? <FileDiff /> : <FileText />}
        label={t("View {name}", { name })}
        onClick={view}
      />
    );
  }
  if (isPlayable(file.m) && Number(file.size) <= maxPlayableBytes) return <Player file={file} />;
  if (file.m === "application/pdf" && navigator.pdfViewerEnabled) return <PdfCard file={file} />;
  return <DownloadCard file={file} />;
}

function PdfCard({ file }: { file: Attachment }) {
  return (
    <Group gap={6} maw="100%" wrap="nowrap">
      <FileCard
        file={file}
        icon={<FileText />}
        label={t("View {name}", { name: nameOf(file) })}
        onClick={() => openPdf(file).catch(showError)}
      />
      <DownloadButton file={file} />
    </Group>
  );
}

const DownloadButton = ({ file }: { file: Attachment }) => (
  <IconButton
    icon={Download}
    label={t("Download {name}", { name: nameOf(file) })}
    onClick={() => saveFile(file).catch(showError)}
  />
);

function DownloadCard({ file }: { file: Attachment }) {
  return (
    <FileCard file={file} icon={<FileText />} onClick={() => saveFile(file).catch(showError)}>
      <Download />
    </FileCard>
  );
}

interface FileCardProps extends PropsWithChildren {
  file: Attachment;
  icon: ReactNode;
  label?: string;
  onClick(): void;
}

function FileCard({ file, icon, label, onClick, children }: FileCardProps) {
  const size = formatBytes(Number(file.size) || 0);
  // For voice control, the button's name has all of its visible text.
  return (
    <UnstyledButton className="card file" aria-label={label && `${label}, ${size}`} onClick={onClick}>
      <span className="icon-tile">{icon}</span>
      <Box flex={1} miw={0}>
        <Text fw={550} truncate>
          {nameOf(file)}
        </Text>
        <Text size="xs" c="dimmed">
          {size}
        </Text>
      </Box>
      {children}
    </UnstyledButton>
  );
}

/** A media element cannot authenticate, so the whole file is downloaded when the user asks for it. */
function Player({ file }: { file: Attachment }) {
  const [state, setState] = useState<"idle" | "started" | "unsupported">("idle");
  const { url, error } = useBlob(state === "started" ? file.x : undefined);
  useEffect(() => {
    if (!error) return;
    showError(error);
    setState("idle");
  }, [error]);

  const name = nameOf(file);
  const isVideo = file.m?.startsWith("video/");
  if (state === "unsupported") return <DownloadCard file={file} />;
  if (!url) {
    return (
      <FileCard
        file={file}
        icon={isVideo ? <Film /> : <Music />}
        label={t("Play {name}", { name })}
        onClick={() => setState("started")}
      >
        {state === "started" ? <Loader size="xs" /> : <Play />}
      </FileCard>
    );
  }
  const Media = isVideo ? "video" : "audio";
  const giveUp = () => {
    showError(t("This browser cannot play the file. Download it instead."));
    setState("unsupported");
  };
  return (
    <Group className="player" gap={6} align="end" wrap="nowrap">
      <Media
        src={url}
        aria-label={name}
        controls
        controlsList="nodownload"
        autoPlay
        playsInline
        onError={giveUp}
      />
      <DownloadButton file={file} />
    </Group>
  );
}
