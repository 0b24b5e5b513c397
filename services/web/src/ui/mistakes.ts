// Explains the mistakes that a person can make in a form, which the relay lists in pkg/api/errcode/mistakes.go.

import { t } from "../i18n";
import type { Code } from "../relay/schema";

/** Returns the sentence for each mistake. limit and name are the last number and the quotation in the relay's message. */
export function mistakes(limit: number, name: string) {
  return {
    name_required: t("Enter a name."),
    name_invalid: t("Enter a shorter name, without line breaks, and without spaces at its ends."),
    text_too_long: t("A text is too long. Shorten it to {limit, number} bytes.", { limit }),
    number_too_large: t("A number is out of range. It can be at most {limit, number}.", { limit }),
    too_many_items: t("A list is too long. It can have up to {limit, number} entries.", { limit }),
    lifetime_too_long: t("Choose a shorter time. The limit is {limit, plural, one {# day} other {# days}}.", {
      limit,
    }),
    quota_reached: t("The limit of {limit, number} has been reached. Remove one first.", { limit }),
    huddle_limit: t("Too many huddles are in progress. Try again when one has ended."),
    huddle_ended: t("This huddle has ended."),
    channel_name_taken: t("Another channel already has this name."),
    channel_name_archived: t("An archived channel has this name. Unarchive it, or choose another name."),
    name_taken: t("This name is already in use. Choose another."),
    name_managed: t("Your name comes from your company account, so you cannot change it here."),
    handle_invalid: t(
      "A handle has up to {limit, number} lowercase letters, digits, hyphens or underscores, and cannot be a reserved word.",
      { limit },
    ),
    icon_invalid: t("Choose a small image as the icon."),
    network_invalid: t(
      "Enter an IP address or a network, such as 192.0.2.0/24. A very wide network cannot be blocked.",
    ),
    scopes_empty: t("Choose at least one permission."),
    scope_not_per_channel: t(
      "One of these permissions cannot be limited to channels. Create a separate token for it.",
    ),
    default_channel_invalid: t("A default channel must be one that any member can join."),
    email_invalid: t("Enter an address such as name@example.com."),
    email_disabled: t("This relay does not send email. Ask its operator to set it up."),
    email_managed: t("This community sends email only to the address of your company account."),
    email_limit: t("Too many codes were sent today. Try again tomorrow."),
    code_wrong: t("The code is wrong."),
    code_expired: t("The code has expired or was tried too often. Ask for a new one."),
    quiet_hours_invalid: t("Quiet hours need different start and end times, such as 22:00 and 07:00."),
    time_zone_unknown: t("This time zone is unknown. Enter one such as Europe/Berlin."),
    too_many_keywords: t("You can have up to {limit, number} keywords.", { limit }),
    keyword_invalid: t("A keyword must have 2 to {limit, number} characters.", { limit }),
    too_many_levels: t("Up to {limit, number} channels can have their own level. Reset one first.", {
      limit,
    }),
    pause_too_long: t("You can pause notifications for up to a year."),
    not_for_guests: t("Guests cannot do this. Ask a member."),
    target_not_person: t("Choose a person who is a member of the community."),
    agent_role_too_high: t("An agent cannot have a higher role than its owner."),
    agents_disabled: t("This community does not admit agents. An owner can change that in its settings."),
    escrow_disabled: t("The relay's operator must first give it a secret for storing keys."),
    owner_cannot_leave: t("An owner cannot leave. Ask the relay's operator to transfer the ownership first."),
    records_kept: t(
      "This community must keep its records, so this cannot be erased. Ask the relay's operator.",
    ),
    key_export_disabled: t(
      "This community does not allow exporting keys. An owner can change that in its settings.",
    ),
    target_outranks: t("You can do this only to someone whose role is below yours."),
    target_deactivated: t("This person's company account is deactivated. Reactivate it at the provider."),
    target_offboarded: t(
      "The relay's operator has offboarded this person, and only the operator can let them return.",
    ),
    key_replaced: t("This key was already replaced. Replace the new key instead."),
    key_in_use: t("The new key is already in use in this community. The person must create another."),
    recovery_code_invalid: t(
      "This recovery code is older than 7 days, or is for another community. Ask for a new one.",
    ),
    second_admin_required: t(
      "This needs two admins who have had their role for 7 days. Without them, ask the relay's operator.",
    ),
    takeover_disabled: t("Only the relay's operator can allow taking over someone's channels."),
    account_not_admitted: t("Your account is not allowed to use this community. Ask an admin."),
    account_deactivated: t("Your account has been deactivated."),
    other_account: t(
      "This is another person's account. Sign in with the account that you are already using.",
    ),
    sign_in_expired: t("This sign-in has expired or was started elsewhere. Start again."),
    issuer_unusable: t("The relay finds no sign-in provider at this issuer. Check its address."),
    domain_invalid: t("Enter a domain such as corp.example, without @ or wildcards."),
    command_taken: t("The workflow “{name}” already has this command.", { name }),
    workflow_disabled: t("This workflow is disabled."),
    workflow_owner_required: t("Only the workflow's owner can do this."),
    secret_invalid: t("A secret needs a value, and a name of letters, digits and underscores."),
    origin_invalid: t("Enter an origin without a path, such as https://api.example.com."),
    already_decided: t("This request was already decided, or has ended."),
    self_approval: t("You started this run, so someone else must approve it."),
    author_unknown: t(
      "The message was not found, so its author is unknown. If you know who wrote it, choose them under Members.",
    ),
    repository_name_invalid: t(
      "A repository's name has 1 to 64 letters, digits, dots, dashes or underscores.",
    ),
    repository_name_taken: t(
      "Another repository has this name. It may be a deleted one. Choose another name.",
    ),
    branch_invalid: t("Enter a branch name without spaces, such as main or release/1.0."),
  } satisfies Partial<Record<Code, string>>;
}
