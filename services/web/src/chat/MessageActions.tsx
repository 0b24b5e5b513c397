import { NativeSelect, Textarea } from "@mantine/core";
import { Flag, MessageSquareReply, Pencil, Trash2 } from "lucide-react";
import { navigate } from "wouter/use-hash-location";
import { type Event, Kind, tagValue, threadRoot } from "../relay/events";
import { me } from "../relay/session";
import { publish } from "../relay/socket";
import { type Channel, channelPath, useManages } from "../state/channels";
import { IconButton, openForm, showSuccess } from "../ui/actions";
import { humanize } from "../ui/format";
import { editKey, isEditable, startEditing } from "./MessageEditor";
import { PinButton } from "./Pins";
import { ReactionPicker } from "./Reactions";
import { ReadActions } from "./ReadActions";

/** The report types of NIP-56. */
const reportTypes = ["spam", "profanity", "impersonation", "malware", "nudity", "illegal", "other"];

const referenceTo = (message: Event) => [
  ["h", tagValue(message, "h")],
  ["e", message.id],
];

function confirmDelete(message: Event) {
  openForm({
    title: "Delete this message?",
    body: "It will be removed for everyone. This cannot be undone.",
    submit: "Delete",
    destructive: true,
    onSubmit: () =>
      publish(message.pubkey === me() ? Kind.Deletion : Kind.RemoveMessage, referenceTo(message)),
  });
}

function openReport(message: Event) {
  openForm({
    title: "Report this message",
    body: (
      <>
        <NativeSelect
          name="type"
          label="Reason"
          data={reportTypes.map((value) => ({ value, label: humanize(value) }))}
        />
        <Textarea name="note" label="Note" description="Only admins can read your report." />
      </>
    ),
    submit: "Send report",
    onSubmit: async (field) => {
      await publish(
        Kind.Report,
        [
          ["e", message.id, field("type")],
          ["p", message.pubkey],
        ],
        field("note"),
      );
      showSuccess("Your report was sent to the admins.");
    },
  });
}

interface ActionsProps {
  message: Event;
  reactions: Event[];
  channel: Channel;
  inThread: boolean;
}

/** The toolbar that appears when a message is hovered, tapped or focused. */
export function MessageActions({ message, reactions, channel, inThread }: ActionsProps) {
  const mine = message.pubkey === me();
  const manages = useManages(channel);
  const openThread = () => navigate(channelPath(channel.id, threadRoot(message) ?? message.id));
  return (
    <div className="message-actions">
      <ReactionPicker message={message} reactions={reactions} />
      {!inThread && <IconButton icon={MessageSquareReply} label="Reply in thread" onClick={openThread} />}
      <PinButton channel={channel} id={message.id} />
      {isEditable(message) && (
        <IconButton icon={Pencil} label="Edit" onClick={() => startEditing(editKey(message, inThread))} />
      )}
      <ReadActions message={message} channel={channel} />
      {!mine && <IconButton icon={Flag} label="Report" onClick={() => openReport(message)} />}
      {(mine || manages) && (
        <IconButton icon={Trash2} label="Delete" onClick={() => confirmDelete(message)} />
      )}
    </div>
  );
}
