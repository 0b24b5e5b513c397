import { Group, Text } from "@mantine/core";
import useSWR from "swr";
import { t } from "../i18n";
import { Kind, parseObject } from "../relay/events";
import { api } from "../relay/http";
import { addressOf, type Content, dueAt, saveItem, useAddresses } from "../state/saved";
import { ActionButton } from "../ui/actions";

/** Returns the open items of the keys that the user's company account had before. */
async function fetchEarlierItems() {
  const found = [];
  let after: string | undefined;
  do {
    const page = await api("GET /api/earlier-data", { query: { kind: Kind.Reminder, after } });
    found.push(
      ...page.items.map(({ event, text }) => ({ event, content: parseObject<Content>(text ?? "") })),
    );
    after = page.next;
  } while (after);
  // The pages are oldest first, so the latest copy of an item counts.
  const latest = new Map(found.map((item) => [addressOf(item.event), item]));
  return [...latest.values()].filter(({ content }) => content.status === "pending");
}

/** Offers to copy what an earlier key has saved. The relay cannot sign for a key that the user holds. */
export function EarlierItems() {
  const { data = [] } = useSWR(["earlier items"], fetchEarlierItems, { revalidateOnFocus: false });
  const own = useAddresses();
  const missing = data.filter(({ event }) => !own.includes(addressOf(event)));
  if (missing.length === 0) return null;
  const copy = async () => {
    for (const item of missing) await saveItem(item, dueAt(item.event));
  };
  return (
    <Group>
      <Text>
        {t(
          "{count, plural, one {Your earlier key has # saved message.} other {Your earlier key has # saved messages.}}",
          {
            count: missing.length,
          },
        )}
      </Text>
      <ActionButton action={copy}>{t("Copy to this list")}</ActionButton>
    </Group>
  );
}
