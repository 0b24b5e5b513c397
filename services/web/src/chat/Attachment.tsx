import { Box, Group, Image, Loader, Text, UnstyledButton } from "@mantine/core";
import { modals } from "@mantine/modals";
import { Download, FileText, Film, Music, Play } from "lucide-react";
import { type PropsWithChildren, type ReactNode, useEffect, useState } from "react";
import { type Attachment, download, isPlayable, isRasterImage, saveFile, useImage } from "../relay/media";
import { IconButton, showError } from "../ui/actions";
import { formatBytes } from "../ui/format";

/** Larger images are offered as downloads. */
const maxInlineBytes = 10 << 20;
/** Larger audio and video files are offered as downloads. */
const maxPlayableBytes = 200 << 20;
const previewHeight = 220;

const nameOf = (file: Attachment) => file.filename ?? "Attachment";

/** Removes the links to attachments at the ends of lines, which NIP-92 requires in the text. */
export function withoutAttachmentLinks(text: string, files: Attachment[]): string {
  if (files.length === 0) return text;
  const urls = new Set(files.map(({ url }) => url));
  const strip = (line: string) => {
    if (urls.has(line.replace(/^!?\[[^\]]*\]\((.*)\)$/, "$1"))) return [];
    const words = line.split(" ");
    const kept = words.slice(0, words.findLastIndex((word) => !urls.has(word)) + 1);
    return kept.length > 0 ? [kept.join(" ")] : [];
  };
  return text.split("\n").flatMap(strip).join("\n");
}

/** Appends the links that withoutAttachmentLinks removes. */
export const withAttachmentLinks = (text: string, files: Attachment[]) =>
  [text, ...files.map(({ url }) => url)].join("\n").trim();

export function AttachmentView({ file }: { file: Attachment }) {
  const name = nameOf(file);
  const inline = isRasterImage(file.m) && Number(file.size) <= maxInlineBytes;
  const image = useImage(inline ? file.x : undefined);
  if (inline && !image.error) {
    // Reserving the space keeps the list from jumping when the image arrives.
    const height = Math.min(Number(file.dim?.split("x")[1]) || previewHeight, previewHeight);
    const enlarge = () =>
      modals.open({
        title: name,
        size: "auto",
        children: <Image src={image.data} alt={name} mah="75dvh" fit="contain" />,
      });
    return (
      <UnstyledButton className="image-preview" h={height} aria-label={`View ${name}`} onClick={enlarge}>
        {image.data && <img src={image.data} alt={name} />}
      </UnstyledButton>
    );
  }
  if (isPlayable(file.m) && Number(file.size) <= maxPlayableBytes) return <Player file={file} />;
  return <DownloadCard file={file} />;
}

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
  return (
    <UnstyledButton className="card file" aria-label={label} onClick={onClick}>
      <span className="icon-tile">{icon}</span>
      <Box flex={1} miw={0}>
        <Text fw={550} truncate>
          {nameOf(file)}
        </Text>
        <Text size="xs" c="dimmed">
          {formatBytes(Number(file.size) || 0)}
        </Text>
      </Box>
      {children}
    </UnstyledButton>
  );
}

/** A media element cannot authenticate, so the whole file is downloaded when the user asks for it. */
function Player({ file }: { file: Attachment }) {
  const [state, setState] = useState<"idle" | "started" | "unsupported">("idle");
  const [url, setUrl] = useState<string>();
  useEffect(() => {
    if (state !== "started") return;
    const pending = download(file.x);
    pending.then(setUrl, (error) => {
      showError(error);
      setState("idle");
    });
    return () => void pending.then(URL.revokeObjectURL, () => {});
  }, [state, file.x]);

  const name = nameOf(file);
  const isVideo = file.m?.startsWith("video/");
  if (state === "unsupported") return <DownloadCard file={file} />;
  if (!url) {
    return (
      <FileCard
        file={file}
        icon={isVideo ? <Film /> : <Music />}
        label={`Play ${name}`}
        onClick={() => setState("started")}
      >
        {state === "started" ? <Loader size="xs" /> : <Play />}
      </FileCard>
    );
  }
  const Media = isVideo ? "video" : "audio";
  const giveUp = () => {
    showError("This browser cannot play the file. Download it instead.");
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
      <IconButton
        icon={Download}
        label={`Download ${name}`}
        onClick={() => saveFile(file).catch(showError)}
      />
    </Group>
  );
}
