import type { Event } from "nostr-tools/pure";
import { clockOffsetMs } from "./clock";

export type { Event };

/** The event kinds that the app uses. See services/docs/reference/kinds.md. */
export const Kind = {
  Profile: 0,
  Deletion: 5,
  Reaction: 7,
  Message: 9,
  Report: 1984,
  MemberAdded: 8000,
  MemberRemoved: 8001,
  IdentityArchived: 8002,
  AddToChannel: 9000,
  RemoveFromChannel: 9001,
  EditChannel: 9002,
  RemoveMessage: 9005,
  CreateChannel: 9007,
  DeleteChannel: 9008,
  UpdatePins: 9010,
  JoinChannel: 9021,
  LeaveChannel: 9022,
  AddMember: 9030,
  RemoveMember: 9031,
  ChangeRole: 9032,
  ArchiveIdentity: 9035,
  RevokeAgent: 9037,
  Ban: 9040,
  Unban: 9041,
  Timeout: 9042,
  LiftTimeout: 9043,
  ResolveReport: 9044,
  Members: 13534,
  Presence: 20001,
  Typing: 20002,
  ReadPosition: 20078,
  SocketAuth: 22242,
  Pairing: 24134,
  TurnProgress: 24201,
  MediaAuth: 24242,
  HttpAuth: 27235,
  EmojiSet: 30030,
  AppData: 30078,
  Reminder: 30300,
  Status: 30315,
  Repository: 30617,
  Workflow: 30620,
  Channel: 39000,
  ChannelAdmins: 39001,
  /** Unlike a thread summary, it has no h tag. */
  ChannelPins: 39005,
  ThreadSummary: 39005,
  RichMessage: 40002,
  Edit: 40003,
  Diff: 40008,
  SystemMessage: 40099,
  Canvas: 40100,
  OpenConversation: 41010,
  AddedToChannel: 44100,
  RemovedFromChannel: 44101,
  ForumPost: 45001,
  ForumVote: 45002,
  ForumComment: 45003,
  RunFailed: 46006,
  RunCanceled: 46007,
  TurnRecord: 44201,
  ApprovalRequested: 46010,
  ApprovalGranted: 46011,
  ApprovalDenied: 46012,
  TriggerWorkflow: 46020,
  Approve: 46030,
  Deny: 46031,
  HuddleStarted: 48100,
  HuddleJoined: 48101,
  HuddleLeft: 48102,
  HuddleEnded: 48103,
} as const;

/** Kinds that people write in a channel. The content is Markdown, except in a diff. */
export const messageKinds: number[] = [
  Kind.Message,
  Kind.RichMessage,
  Kind.Diff,
  Kind.ForumPost,
  Kind.ForumComment,
];

/** Returns the relay's current time in Unix seconds. */
export const now = () => Math.floor((Date.now() + clockOffsetMs()) / 1000);

export const tagsNamed = (event: Pick<Event, "tags">, name: string) =>
  event.tags.filter((tag) => tag[0] === name);

export const tagValues = (event: Event, name: string) => tagsNamed(event, name).map((tag) => tag[1] ?? "");

/** Returns the value of the first tag with the name, or "". */
export const tagValue = (event: Event, name: string) => tagValues(event, name)[0] ?? "";

/** Returns the name of the incoming webhook that posted the event, or "". Only the relay can set the tag. */
export const webhookName = (event: Event) => tagValue(event, "apiary:webhook");

/** Returns the name that an assistant gave itself, if it posted the event, or "". */
export const assistantName = (event: Event) => tagValue(event, "apiary:assistant");

/** Returns the event's signer, or the person for whose assistant the relay signed it. */
export const authorOf = (event: Event) => tagsNamed(event, "apiary:assistant")[0]?.[2] ?? event.pubkey;

/** Reports whether text has the form of a public key, event ID or SHA-256 hash. */
export const isHex32 = (text: string) => /^[0-9a-f]{64}$/.test(text);

/** Returns the ID of the thread that a message replies to (NIP-10), if any. */
export function threadRoot(event: Pick<Event, "tags">): string | undefined {
  const marked = (marker: string) => tagsNamed(event, "e").find((tag) => tag[3] === marker)?.[1];
  return marked("reply") && (marked("root") ?? marked("reply"));
}

/** Sorts by the authors' clocks, in the exact reverse of the order of a query (NIP-01). */
export const oldestFirst = (a: Event, b: Event) =>
  a.created_at - b.created_at || Number(a.id < b.id) - Number(a.id > b.id);

/** Parses a JSON object. Anything else yields an empty object. Field types are not checked. */
export function parseObject<T = Record<string, unknown>>(json = ""): Partial<T> {
  try {
    const value = JSON.parse(json);
    return value && typeof value === "object" ? value : {};
  } catch {
    return {};
  }
}
