import { Button, Text } from "@mantine/core";
import { Download } from "lucide-react";
import useSWRImmutable from "swr/immutable";
import { type Attachment, fetchBlob, nameOf, saveFile } from "../relay/media";
import { reveal } from "../repositories/reveal";
import { showError } from "../ui/actions";
import { Markdown } from "../ui/Markdown";
import { codeBlock } from "../ui/markup";
import { Async } from "../ui/states";

/** Larger patches are offered as downloads. */
const maxPatchBytes = 100_000;

export const isPatch = (file: Attachment) =>
  /\.(diff|patch)$/i.test(nameOf(file)) && Number(file.size) <= maxPatchBytes;

/** Returns "" unless the blob is short UTF-8 text. The size in a message's tag can be false. */
async function loadText(hash: string): Promise<string> {
  const blob = await fetchBlob(hash);
  if (blob.size > maxPatchBytes) return "";
  const text = await blob.text();
  return text.includes("\uFFFD") ? "" : text;
}

/** The changes in an attached patch. */
export function PatchFile({ file }: { file: Attachment }) {
  const result = useSWRImmutable(["patch", file.x], () => loadText(file.x));
  return (
    <>
      <Async result={result}>
        {(text) =>
          text ? (
            <Markdown text={codeBlock(reveal(text).trimEnd(), "diff")} />
          ) : (
            <Text>This file cannot be shown as text.</Text>
          )
        }
      </Async>
      <Button
        mt="sm"
        variant="default"
        leftSection={<Download />}
        onClick={() => saveFile(file).catch(showError)}
      >
        Download
      </Button>
    </>
  );
}
