import { Kind } from "../relay/events";
import { humanize } from "../ui/format";

/** These make up most of the log, so they are hidden by default. */
export const routineActions = ["auth.succeeded", "event.created"];

const actionLabels = new Map(
  Object.entries({
    "auth.denied": "Access refused",
    "auth.failed": "Sign-in failed",
    "auth.succeeded": "Signed in",
    "agent.attested": "Agent linked to its owner",
    "agent.configured": "Agent added or changed",
    "agent.revoked": "Agent revoked",
    "blob.blocked": "File blocked",
    "blob.deleted": "File deleted",
    "blob.unblocked": "File unblocked",
    "blob.uploaded": "File uploaded",
    "channel_member.joined": "Joined a channel",
    "channel_member.left": "Left a channel",
    "channel_member.removed": "Removed from a channel",
    "channel_member.set": "Channel role assigned",
    "event.allowed": "Content allowed again",
    "event.banned": "Content removed",
    "event.created": "Posted",
    "event.deleted": "Content deleted",
    "group.linked": "Group linked to a channel",
    "group.unlinked": "Group unlinked from a channel",
    "group_member.added": "Added to a group",
    "group_member.removed": "Removed from a group",
    "hold.exported": "Records exported by the operator",
    "identity.claimed": "Imported author claimed",
    "identity.imported": "Authors imported",
    "identity.replaced": "Key replaced",
    "identity.taken_over": "Channels taken over",
    "invite.claimed": "Invite accepted",
    "key.released": "Key released from escrow",
    "kind.allowed": "Content type allowed",
    "kind.disallowed": "Content type disallowed",
    "lease.ended": "Company sign-in ended",
    "log.gap": "Log entries missing",
    "log.resigned": "Log signed with a new key",
    "person.signed_in": "Signed in with a company account",
    "provider.removed": "Sign-in provider disconnected",
    "provider.saved": "Sign-in settings changed",
    "rate_limit.exceeded": "Too many requests",
    "trash.erased": "Deleted content erased",
    "trash.restored": "Deleted content restored",
    "user.erased": "User erased",
    "user.exported": "User's data exported by the operator",
    "user.vanished": "User erased their data",
  }),
);

/** The filter offers these actions, and any others that are on the current page. */
export const commonActions = [
  ...routineActions,
  "approval.denied",
  "approval.granted",
  "auth.denied",
  "auth.failed",
  "blob.uploaded",
  "channel.created",
  "channel.deleted",
  "community.updated",
  "event.banned",
  "event.deleted",
  "group_member.added",
  "identity.claimed",
  "identity.replaced",
  "invite.claimed",
  "invite.created",
  "invite.revoked",
  "member.removed",
  "member.role_changed",
  "report.resolved",
  "user.banned",
  "user.offboarded",
  "user.timed_out",
  "workflow.saved",
];

/** Returns the name of an audit action for display. */
export const actionLabel = (action: string) => actionLabels.get(action) ?? humanize(action);

const kindLabels = new Map<number, string>([
  // Most names of kinds read well, such as "ForumPost".
  ...Object.entries(Kind).map(([name, kind]): [number, string] => [
    kind,
    humanize(name.replace(/([a-z])([A-Z])/g, "$1 $2").toLowerCase()),
  ]),
  [Kind.Metadata, "Profile"],
  [Kind.Chat, "Message"],
  [Kind.MessageEdit, "Edit"],
  [Kind.MessageDiff, "Diff"],
  [Kind.RelayMemberAdded, "Member added"],
  [Kind.RelayMemberRemoved, "Member removed"],
  [Kind.MemberAdded, "Added to channel"],
  [Kind.MemberRemoved, "Removed from channel"],
  [Kind.PutUser, "Add to channel"],
  [Kind.RemoveUser, "Remove from channel"],
  [Kind.EditMetadata, "Edit channel"],
  [Kind.DeleteEvent, "Remove message"],
  [Kind.JoinRequest, "Join channel"],
  [Kind.LeaveRequest, "Leave channel"],
  [Kind.RelayAddMember, "Add member"],
  [Kind.RelayRemoveMember, "Remove member"],
  [Kind.RelayChangeRole, "Change role"],
  [Kind.Untimeout, "Lift timeout"],
  [Kind.RelayMembers, "Member list"],
  [Kind.ChannelMetadata, "Channel details"],
  [Kind.ChannelPins, "Pinned messages"],
  [Kind.ReadState, "Personal settings"],
  [Kind.StreamMessageV2, "Message"],
  [Kind.SystemMessage, "Channel notice"],
]);

const objectLabels = new Map([
  ["blob", "File"],
  ["event", "Content"],
  ["kind", "Content type"],
]);

/** Describes the target of an audit entry. kind is set if the target is an event. */
export function objectLabel(type: string, id: string, kind?: string): string {
  if (kind) return kindLabels.get(Number(kind)) ?? "Other record";
  if (type === "host" || type === "network") return id;
  if (type === "group") return `@${id}`;
  return objectLabels.get(type) ?? humanize(type);
}
