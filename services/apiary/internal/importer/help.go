package importer

// This file has the longer help of the commands. Kong reflows each paragraph.

// Help implements kong.HelpProvider.
func (*Import) Help() string {
	return `The import verifies every signature and keeps IDs and dates. Lines can be in any order. Imported events
are not delivered to open subscriptions. The import applies replacements, deletions, bans and the
community's kind restrictions. It ignores membership, proof of work and rate limits.

A bad line never stops the import, but the exit status is then 6. Rejected lines go to
HOST.rejected.jsonl, each with the fields "line", "reason" and "text".

--dry-run verifies the signatures and counts the new events, without applying the relay's rules.

If the import is interrupted, repeat the command. It rereads the input and continues from its last
checkpoint. Importing a file twice is harmless: members and channels that you removed in between stay
removed, and roles stay as you set them.

The current directory, or --work-dir, needs space for the uncompressed input plus 120 bytes per line.`
}

// Help implements kong.HelpProvider.
func (*Slack) Help() string {
	return `Importing a later export adds new messages, reactions, edits and channels, and files that were missing.
It does not delete anything or change existing channels. It skips a channel that was deleted in Apiary,
and a private channel that has gained members in Apiary, because they could not read those messages
in Slack.

It also skips a missing message that the file HOST.slack-imported-N lists, because someone has removed
it. Without that file, --export must choose a rule: "same" adds no message, and "later" adds those after
the newest imported one, even if they were removed. To add all missing messages, pass --backfill.`
}

// Help implements kong.HelpProvider.
func (*Export) Help() string {
	return `To export a period, set --since and --until to a UTC date, an RFC 3339 time, an age such as 7d or Unix
seconds. Both are inclusive, so "--since 2026-01-01 --until 2026-01-31" is all of January.`
}

// Help implements kong.HelpProvider.
func (*Sync) Help() string {
	return `The command finds the missing events with NIP-77, and fails if the other relay lacks it. --dry-run only
counts them. It authenticates to the other relay with --key and sees what that key can read. It scans
all local events between the filter's "since" and "until", and keeps their IDs in memory, so set "since"
for frequent runs.

Pull, the default, downloads the missing events and imports them, with the same flags as import.

Push publishes events one at a time, under the other relay's rules for clients. It withholds channel
events unless the filter names the channel in #h, and private kinds unless it names them in "kinds". It
always withholds commands, relay-only kinds and protected events (NIP-70). A closed community withholds
every event, unless you pass --widen-access. Only a public Apiary community accepts old or forwarded
events. To copy events into an open or closed Apiary community, run a pull there instead.`
}
