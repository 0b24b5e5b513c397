// Words the relay's errors for people. The relay's own messages are in English, and are written for the
// authors of clients.

import { shownLanguage, t } from "../i18n";
import { sourceLanguage } from "../i18n/language";
import type { Code } from "../relay/schema";
import { mistakes } from "./mistakes";
import { withReason } from "./reason";

/** Returns the sentences for the codes that have many causes. The relay's message says which one it is. */
function summaries() {
  const invalid = t("The relay did not accept this.");
  const forbidden = t("You are not allowed to do this.");
  const conflict = t("This is not possible in the current state.");
  return {
    invalid,
    unsupported: invalid,
    unauthorized: forbidden,
    forbidden,
    blocked: forbidden,
    conflict,
  } satisfies Partial<Record<Code, string>>;
}

/** Returns the sentences that suffice by themselves. In English, the relay's message has more detail. */
function outlines(limit: number) {
  const forbidden = t("You are not allowed to do this.");
  const operator = t("Only the relay's operator can do this.");
  const hostTaken = t("This hostname is in use, or is still reserved for a deleted community.");
  const changed = t("This was changed elsewhere in the meantime. Reload the page and try again.");
  const file = t("The relay cannot use this file.");
  return {
    incomplete: t("This took too long to finish."),
    scope_required: forbidden,
    approval_required: forbidden,
    key_not_held: forbidden,
    operator_required: operator,
    declared: operator,
    not_found: t("This does not exist, or you cannot see it."),
    already_exists: t("This name is already in use. Choose another."),
    host_taken: hostTaken,
    host_retired: hostTaken,
    not_archived: t("Archive the community first."),
    moved: t("This community has moved to another installation."),
    deletion_conflict: changed,
    owner_conflict: changed,
    no_members: t("Closing the community would lock everyone out. Add a member first."),
    sign_in_enforced: t("The community must stay closed while it requires company sign-in."),
    accounts_stranded: t("People's accounts would be left at the old provider. Move them first."),
    limit_reached: limit ? t("The limit is {limit, number}.", { limit }) : t("A limit has been reached."),
    too_large: t("This is too large."),
    metadata_not_removed: t(
      "The relay cannot remove the location from this file. Convert it to JPEG or MP4 first.",
    ),
    unprocessable: file,
    origin_failed: file,
    unavailable: t("The relay is not available right now. Try again in a moment."),
  } satisfies Partial<Record<Code, string>>;
}

type Worded = keyof (ReturnType<typeof summaries> &
  ReturnType<typeof outlines> &
  ReturnType<typeof mistakes>);

/** Returns the sentences for all other codes. They replace the relay's message. */
function explanations(): Record<Exclude<Code, Worded>, string> {
  const termsChanged = t("The terms have changed. Reload the page to read them.");
  const outdated = t("The relay did not understand the request. Reload the page and try again.");
  const earlierKey = t("You already have a key here. Sign in with it.");
  return {
    internal: t("Something went wrong on the relay. Try again."),
    timeout: t("The relay did not answer in time. Check whether it worked before you try again."),
    rate_limited: t("You are doing this too often. Wait a moment, and try again."),
    upload_too_slow: t("The upload was too slow. Check your connection, and try again."),
    unsupported_type: t("Files of this type cannot be used here."),
    unknown_parameter: outdated,
    unknown_route: outdated,
    method_not_allowed: outdated,
    length_required: outdated,
    credential_ended: t("Your session has ended."),
    sign_in_required: t("Your company needs to confirm that you still have access."),
    first_sign_in: t("Have you been here before?"),
    second_account: earlierKey,
    key_self_held: earlierKey,
    user_timed_out: t("An admin has timed you out."),
    channel_access_revoked: t("You are not a member of this channel."),
    invite_invalid: t("This invite is not valid. Ask an admin for a new link."),
    invite_expired: t("This invite has expired. Ask an admin for a new link."),
    invite_exhausted: t("This invite has already been used. Ask an admin for a new link."),
    join_policy_required: termsChanged,
    join_policy_not_accepted: termsChanged,
    join_policy_not_configured: termsChanged,
    relay_membership_required: t("You are not a member of this community."),
    moderator_required: t("Only the community's owners and admins can do this."),
    owner_required: t("Only an owner of the community can do this."),
    recent_sign_in_required: t("This was not done, because you did not sign in again."),
    banned: t("You are banned from this community, or this key was replaced."),
    target_not_member: t("This person is not a member of the community."),
    target_not_in_channel: t("This person is no longer in the channel."),
    target_protected: t("You cannot do this to yourself or to an owner."),
    target_banned: t("This person is deactivated. Reactivate them under Members first."),
    target_owner_banned: t("This agent's owner is deactivated. Reactivate them under Members first."),
    target_event_not_found: t("The message no longer exists, or you cannot delete it."),
    successor_required: t("This person cannot get a key through company sign-in. Enter their recovery code."),
    already_member: t("This person is already a member. Reload the page to see their role."),
    channel_read_only: t("You can read this channel, but not post in it."),
    channel_membership_required: t("You are not a member of this channel."),
    channel_admin_required: t("Only the channel's owners and admins can do this."),
    channel_owner_required: t("Only an owner of the channel can do this."),
    channel_invite_required: t("A member must add you to this channel."),
    channel_archived: t("This channel is archived, so it cannot be changed."),
    last_owner: t("A channel needs an owner. Make someone else an owner first."),
    agent_not_addable: t("This agent does not let others add it to channels."),
    agent_owner_required: t("Only this agent's owner can add it to channels."),
    too_many_participants: t("A direct message can have up to nine people. Create a channel instead."),
    parent_not_found: t("The message that you replied to was deleted."),
    reaction_exists: t("You have already added this reaction."),
    event_removed: t("This message was deleted."),
    approver_required: t("You are not one of this request's approvers."),
    clock_skew: t("This device's clock is wrong. Set its date and time to automatic."),
    timestamp_out_of_range: t("It is dated too far from the current time. Try again."),
    stale_version: t("This was changed elsewhere in the meantime. Reload the page and try again."),
    kind_not_accepted: t("This community has turned this feature off."),
    proof_of_work_required: t("This community requires proof of work, which the web app does not provide."),
  };
}

/** Returns the labels that the app's forms give to the API's fields. */
const fieldLabels = (): Record<string, string> => ({
  max_uses: t("Maximum uses"),
  ttl_secs: t("Expires after"),
  client_id: t("Client ID"),
  client_secret: t("Client secret"),
  groups_claim: t("Groups claim"),
  external_id_claim: t("Claim for SCIM's externalId"),
  member_groups: t("Member groups"),
  guest_groups: t("Guest groups"),
  admit_all: t("Admit every account"),
  exempt_key: t("Emergency key"),
  default_channels: t("Default channels"),
  session_days: t("Days until a device must sign in again"),
  token_days: t("Days until an API token or an assistant expires"),
  retention_days: t("Days to keep messages and files"),
});

/** Matches a quotation, which is the user's text, or else a field's name that is not part of a path or a command. */
const fieldName = /"[^"]*"|(?<![^\s(])[a-z]+(?:_[a-z]+)+(?=[,;:)]?(?:\s|$))/g;

/** Matches a message about the form of a request or an event, which only a client's author can act on. */
const protocolText = /; send an? |\b[a-z] tags?\b|\bkind \d|^[a-z_]*$/;

const sentence = (sentences: Partial<Record<Code, string>>, code: Code) => sentences[code];

/** Words an error of the relay. message is the relay's, without a prefix. */
export function explain(code: Code, message: string): string {
  const limit = Number(
    message
      .replace(/\(got \d+\)/, "")
      .match(/\d+/g)
      ?.at(-1) ?? 0,
  );
  const quoted = /"(.*)"/.exec(message)?.[1]?.replace(/\\(["\\])/g, "$1") ?? "";
  const explanation = sentence(mistakes(limit, quoted), code) ?? sentence(explanations(), code);
  // An operator finds the cause of an internal error in the log by its reference.
  const reference = code === "internal" && /\(ref (\w+)\)/.exec(message)?.[1];
  if (explanation) return reference ? `${explanation} (${reference})` : explanation;

  const outline = sentence(outlines(/\(maximum \d+\)/.test(message) ? limit : 0), code);
  if (outline && (shownLanguage() !== sourceLanguage || protocolText.test(message))) return outline;

  const labels = fieldLabels();
  const label =
    code === "invalid" &&
    message
      .match(fieldName)
      ?.map((name) => labels[name])
      .find(Boolean);
  const summary = label
    ? t("Check the field “{label}”.", { label })
    : (sentence(summaries(), code) ?? summaries().invalid);
  if (protocolText.test(message)) return summary;
  const reason = message.replace(fieldName, (name) => {
    if (name.startsWith('"')) return name;
    return labels[name] ? `“${labels[name]}”` : name.replaceAll("_", " ");
  });
  return withReason(summary, reason);
}
