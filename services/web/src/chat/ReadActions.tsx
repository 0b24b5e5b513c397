import { Link2, MessageSquareDot } from "lucide-react";
import type { Event } from "../relay/events";
import { relayUrl } from "../relay/http";
import { me } from "../relay/session";
import { type Channel, hasJoined } from "../state/channels";
import { messagePath } from "../state/links";
import { scopeOf } from "../state/timeline";
import { markUnread } from "../state/unread";
import { CopyField, IconButton, openDialog, showSuccess } from "../ui/actions";

async function copyLink(message: Event) {
  const url = relayUrl(`#${messagePath(message.id)}`);
  try {
    await navigator.clipboard.writeText(url);
    showSuccess("Link copied.");
  } catch {
    openDialog("Copy link", <CopyField label="Link to the message" value={url} />); // plain HTTP has no clipboard
  }
}

/** The Copy link and Mark unread buttons of a message's toolbar. */
export function ReadActions({ message, channel }: { message: Event; channel: Channel }) {
  return (
    <>
      <IconButton icon={Link2} label="Copy link" onClick={() => copyLink(message)} />
      {message.pubkey !== me() && hasJoined(channel) && (
        <IconButton
          icon={MessageSquareDot}
          label="Mark unread"
          onClick={() => markUnread(scopeOf(message), message.id)}
        />
      )}
    </>
  );
}
