import { Button, FileInput, Group, Text, TextInput } from "@mantine/core";
import { gemoji } from "gemoji";
import { Plus, SmilePlus, Trash2 } from "lucide-react";
import { t, tContext, tRich } from "../i18n";
import { maxEmojiBytes } from "../relay/blobs";
import { api } from "../relay/http";
import { upload } from "../relay/media";
import { me } from "../relay/session";
import { type CustomEmoji, forgetEmojiFile, setOwnEmoji, useCustomEmoji } from "../state/customEmoji";
import { isManager, useMyRole } from "../state/people";
import { IconButton, openForm } from "../ui/actions";
import { EmojiImage } from "../ui/emoji";
import { formatBytes } from "../ui/format";
import { Page } from "../ui/layout";
import { Name } from "../ui/people";
import { Async, Empty } from "../ui/states";
import { Listing } from "./Listing";

const imageTypes = ["image/png", "image/gif", "image/jpeg", "image/webp"];

function openAdd(existing: CustomEmoji[]) {
  let file: File | null = null;
  openForm({
    title: t("Add an emoji"),
    body: (
      <>
        <TextInput
          name="name"
          label={tContext("of a thing", "Name")}
          description={t("Letters, digits, hyphens and underscores.")}
          placeholder="ship-it"
          autoCapitalize="none"
          maxLength={64}
          required
          data-autofocus
        />
        <FileInput
          label={t("Image")}
          description={t("A square PNG, GIF, JPEG or WebP of up to {size}. Everyone here can see it.", {
            size: formatBytes(maxEmojiBytes),
          })}
          placeholder={t("Choose an image")}
          accept={imageTypes.join()}
          onChange={(chosen) => {
            file = chosen;
          }}
        />
      </>
    ),
    submit: t("Add emoji"),
    onSubmit: async (field) => {
      const name = field("name").replace(/^:|:$/g, "").toLowerCase();
      if (!/^[a-z0-9_-]+$/.test(name))
        throw new Error(t("Use only letters, digits, hyphens and underscores."));
      if (existing.some((emoji) => emoji.name === name) || gemoji.some(({ names }) => names.includes(name)))
        throw new Error(t("{code} already exists. Choose another name.", { code: `:${name}:` }));
      if (!file || !imageTypes.includes(file.type))
        throw new Error(t("Choose a PNG, GIF, JPEG or WebP image."));
      if (file.size > maxEmojiBytes)
        throw new Error(t("Choose an image of up to {size}.", { size: formatBytes(maxEmojiBytes) }));
      await setOwnEmoji(name, (await upload(file)).url);
    },
  });
}

/** Only its author can change a set, so an admin removes the file instead. */
function confirmRemove({ name, code, hash, author }: CustomEmoji) {
  const block = async () => {
    await api("PUT /api/media/blocked/{blob}", { path: { blob: hash } });
    forgetEmojiFile(hash);
  };
  const isOwn = author === me();
  openForm({
    title: t("Remove {name}?", { name: code }),
    body: isOwn
      ? t("Messages and reactions that already use it will keep it.")
      : t(
          "Its image will be deleted wherever it is used, even as an attachment, and nobody can upload it again.",
        ),
    submit: t("Remove"),
    destructive: true,
    onSubmit: isOwn ? () => setOwnEmoji(name) : block,
  });
}

/** The community's custom emoji. */
export default function Emoji() {
  const result = useCustomEmoji();
  const moderates = isManager(useMyRole());
  const add = (
    <Button
      size="xs"
      leftSection={<Plus />}
      disabled={!result.data}
      onClick={() => openAdd(result.data ?? [])}
    >
      {t("Add an emoji")}
    </Button>
  );
  const row = (emoji: CustomEmoji) => (
    <li key={emoji.name}>
      <Group className="listing-main" wrap="nowrap">
        <Text span fz={24} lh={1} w={34} flex="none" truncate aria-hidden>
          <EmojiImage {...emoji} />
        </Text>
        <div>
          <Text fw={600} truncate>
            {emoji.code}
          </Text>
          <Text c="dimmed" truncate>
            {tRich("Added by {name}", { name: <Name pubkey={emoji.author} /> })}
          </Text>
        </div>
      </Group>
      {(moderates || emoji.author === me()) && (
        <IconButton
          icon={Trash2}
          label={t("Remove {name}", { name: emoji.code })}
          onClick={() => confirmRemove(emoji)}
        />
      )}
    </li>
  );
  return (
    <Page title={t("Custom emoji")} actions={add}>
      <Async result={result}>
        {(all) =>
          all.length > 0 ? (
            <Listing items={all}>{row}</Listing>
          ) : (
            <Empty icon={SmilePlus} title={t("No custom emoji yet")}>
              {t("Add an image, and everyone can use it in messages, reactions and statuses.")}
            </Empty>
          )
        }
      </Async>
    </Page>
  );
}
