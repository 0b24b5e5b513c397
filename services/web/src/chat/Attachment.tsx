import { Box, Image, Text, UnstyledButton } from "@mantine/core";
import { modals } from "@mantine/modals";
import { Download, FileText } from "lucide-react";
import { type Attachment, isRasterImage, saveFile, useImage } from "../relay/media";
import { showError } from "../ui/actions";
import { formatBytes } from "../ui/format";

/** Larger images are offered as downloads. */
const maxInlineBytes = 10 << 20;
const previewHeight = 220;

/** Removes the lines that only link to an attachment, which NIP-92 requires in the text. */
export function withoutAttachmentLinks(text: string, files: Attachment[]): string {
  const urls = new Set(files.map(({ url }) => url));
  const isLink = (line: string) => urls.has(line.replace(/^!?\[[^\]]*\]\((.*)\)$/, "$1"));
  return text
    .split("\n")
    .filter((line) => !isLink(line))
    .join("\n");
}

export function AttachmentView({ file }: { file: Attachment }) {
  const name = file.filename ?? "Attachment";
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
  return (
    <UnstyledButton className="card file" onClick={() => saveFile(file).catch(showError)}>
      <span className="icon-tile">
        <FileText />
      </span>
      <Box flex={1} miw={0}>
        <Text fw={550} truncate>
          {name}
        </Text>
        <Text size="xs" c="dimmed">
          {formatBytes(Number(file.size) || 0)}
        </Text>
      </Box>
      <Download />
    </UnstyledButton>
  );
}
