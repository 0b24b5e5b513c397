import { Group, Text } from "@mantine/core";
import { useEffect } from "react";
import useSWR from "swr";
import { Link } from "wouter";
import { withoutMarkup } from "../inbox/preview";
import { Kind, messageKinds, tagValue } from "../relay/events";
import { query } from "../relay/http";
import { currentVersion, nameOf } from "../relay/media";
import { useChannelUnavailable } from "../state/channels";
import { contextPath } from "../state/links";
import { onChannelEvent } from "../state/messages";
import { withoutQuoteLink } from "../state/quotes";
import { deletedBy } from "../state/timeline";
import { Author } from "../ui/people";
import { ChannelLabel } from "./ChannelLabel";

const maxQuotedLength = 300;

/** Asks this relay as the reader. The q tag's own relay and author are not trusted. */
async function load(id: string) {
  const found = await query(
    { ids: [id], kinds: messageKinds },
    { kinds: [Kind.MessageEdit], "#e": [id], limit: 1 },
  );
  return {
    message: found.find((event) => event.id === id && tagValue(event, "h")),
    edit: found.find((event) => event.kind === Kind.MessageEdit && tagValue(event, "e") === id),
  };
}

/** The start of a quoted message, if the reader may see it. from is the channel of the reply. */
export default function Quote({ id, from }: { id: string; from: string }) {
  const { data, error, mutate } = useSWR(["quote", id], () => load(id), { revalidateOnFocus: false });
  useEffect(
    () =>
      onChannelEvent((event) => {
        const targets = event.kind === Kind.MessageEdit ? [tagValue(event, "e")] : deletedBy(event);
        if (targets.includes(id)) void mutate();
      }),
    [id, mutate],
  );
  const { message, edit } = data ?? {};
  const channel = message ? tagValue(message, "h") : "";
  const isLost = useChannelUnavailable(channel);
  if (!message || isLost)
    return <div className="quote">{data || error ? "The quoted message is not available." : "…"}</div>;
  const { text, files } = currentVersion(message, edit);
  const excerpt = withoutQuoteLink(text, message) || files.map(nameOf).join(", ");
  return (
    <Link className="quote" to={contextPath(message)}>
      <Group gap="xs">
        <Author message={message} />
        {channel !== from && <ChannelLabel id={channel} />}
      </Group>
      <Text inherit dir="auto" lineClamp={2}>
        {withoutMarkup(excerpt.slice(0, maxQuotedLength))}
      </Text>
    </Link>
  );
}
