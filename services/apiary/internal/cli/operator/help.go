package operator

// This file has the longer help of the commands. Kong reflows each paragraph.

// Help implements kong.HelpProvider.
func (*createCmd) Help() string {
	return `Gateways cache host lookups, including misses, so a new hostname can return 404 for up to 5 seconds.`
}

// Help implements kong.HelpProvider.
func (*inviteOwnerCmd) Help() string {
	return `A link works once. It expires after 24 hours, or when you create another.

Accepting the link closes an open community that has no owner and no name, unless its access is
declared. The owner's first screen can open it again.`
}

// Help implements kong.HelpProvider.
func (*reinstateCmd) Help() string {
	return `The command lifts the ban and reactivates the account, and the next sign-in gives the person their role.
If SCIM deactivated the account, also reactivate it at the provider, or the provider will deactivate it
again.

Suppose that a moderator has replaced the owner's key with a key that the owner does not hold. If you
name the account, the command detaches that key, and the next sign-in gives the account a fresh one.`
}

// Help implements kong.HelpProvider.
func (*moveAccountsCmd) Help() string {
	return `If the command is interrupted, repeat it. If some accounts stay behind, or move later, repeat the new
issuer in confirmIssuer or --confirm-issuer when you change the provider.

A pair is "taken" if the person signed in before the move. Move that new account away, with --pairs and
an unused issuer such as https://unused.invalid. Then repeat the move.

If --to was misspelled, the change of issuer is refused. Move the accounts from the misspelled issuer to
the right one.

If a pair was wrong, swap the issuers and the columns, and then move the account with the right pair.
The status "moved_back" confirms that the sessions and tokens made since the wrong move are revoked,
with their agents. So does "corrected", for an account that moves on within 30 days, or that returns to
the provider under another subject. If the key was exported in the meantime, also replace it. The wrong
subject cannot sign in until that account moves again.`
}

// Help implements kong.HelpProvider.
func (*retentionCmd) Help() string {
	return `Through the gateway (--url), --dry-run times out after a minute. Use --ingest for a large community.

A channel's period overrides the community's, and can be shorter or longer. The value "default" removes
the override. Without a period, the command lists the periods, including those that have yet to start.`
}

// Help implements kong.HelpProvider.
func (*Move) Help() string {
	return `The command copies and verifies the community while people use it. At the stage "freezing writes", it
copies the last changes. At "handing over", the target commits the copy. Then the --reroute command
runs, and the source asks its clients to reconnect. If "freezing writes" lasts five minutes, writes
resume on the source and the move fails.

If the source is an all-in-one, --data DIR replaces DATABASE_URL, the operator key, --media.s3.bucket
and --ingest. If the target is one, --to.data DIR replaces APIARY_TO_POSTGRES_URL and
--to.media.s3.bucket.

If the command fails, run it again. It keeps the events and files that it has copied, but verifies them
again. --abandon deletes the partial copy, whose files wait for seven days.

If the move is interrupted before "handing over", the community is in use on the source. From then on,
it is read-only there. Once the target has committed, the community is in use on the target, and you can
only resume.

Do not leave a community read-only. Until its move ends, the source cannot prune old workflow runs, and
its other background jobs run more slowly. Other communities' member lists can be signed late.

After the move, search results are incomplete until the target has rebuilt its index. Huddles are
interrupted, resume cursors expire, and a few people may have to sign in again. Waiting notifications
are dropped. A webhook call or a notification in flight can be repeated. The target's audit log lacks
the access records from the pause.`
}

// Help implements kong.HelpProvider.
func (*trashEraseCmd) Help() string {
	return `Erasing a message or a channel, early or after 30 days, also erases each author's own upload of the
attachments. The upload stays if another stored event shares it, a setting names it, or its author has
uploaded it again since. A link in an encrypted message, or from someone who never uploaded the file,
does not keep it. Erase a file by its hash if the relay signed its message, or if a legal hold began
during the erasure. A channel also takes its repositories.`
}

// Help implements kong.HelpProvider.
func (*holdExportCmd) Help() string {
	return `Each line has the signed "event", "received_at", and "deleted_at" if it was deleted or replaced. The
lines are in commit order. An edit has its own line, whose event has the kind 40003 and the ID of the
original message. Each export is audited.`
}

// Help implements kong.HelpProvider.
func (*exportPersonCmd) Help() string {
	return `account.json has the keys, role, company account, channels, groups, sessions, tokens, agents and
notification settings, without secrets. events.jsonl has one signed event per line, including what the
person's assistants and API tokens posted. files/ has the uploads, named by their SHA-256. The event
that attaches a file has its original name.

The archive omits reposts that contain another event, and Git commits. Encrypted content stays
encrypted. The audit log gets a user.exported entry for each page of events and each part of a file.`
}

// Help implements kong.HelpProvider.
func (*eraseCmd) Help() string {
	return `The services delete the data in the background, and the command waits for them. An erasure continues
after a crash, and after you interrupt the command. --dry-run then names the services that have not
finished. The search index follows within minutes. A recent stop of the relay extends the seven days for
which files stay in the object store, unless you confirm the clock.

A legal hold refuses the erasure. If a hold begins during an erasure, the remaining files stay until the
hold is turned off. forbid_vanishing does not bind the operator.`
}

// Help implements kong.HelpProvider.
func (*Backup) Help() string {
	return `To keep the last seven backups, name a directory instead of a file, and pass --keep 7. To write to a
bucket, pass --archive.s3.bucket, and a key or a directory such as daily/. The limit there is 625 GiB.
If you write to standard output, check the exit status, as with "set -o pipefail". To use a passphrase
instead of a key, set APIARY_PASSPHRASE_FILE.

An archive made with --no-keys is not enough for disaster recovery. If the relay has an escrow secret, a
new server with that archive's data refuses to start until you supply the original
--ingest.escrow-secret, or give up what it has encrypted.

A backup and a restore refuse keys or an object store that the database does not record as current.

A backup holds a snapshot only while it copies rows. A restore is one long transaction. Both pause the
deletion of files, and can make a migration time out.

If a file or Git pack is missing or corrupt, the backup stores everything else, warns, and exits with
status 0. "restore --check" lists the damage and fails. A restore needs --allow-damaged, which also
accepts a broken audit log. Neither a backup nor a restore notices a corrupt thumbnail. Neither the
check nor a move verifies signatures, so a restore can refuse a checked archive.

A backup to a directory then starts again, with .damaged in the name, which can double its time. --keep
counts those archives separately, so they need their own space.

The commands backup, restore, objects, "community move" and "import buzz" treat the archives' bucket and
the media bucket alike. They retry for about five minutes after throttling such as "503 SlowDown", a
server error or a broken connection. An interrupted download continues where it stopped, unless the
object has been replaced. They fail at once if the bucket refuses the credentials, or if its server has
never been reached. An error that begins with "read the archive" says nothing about the archive's
integrity, unlike "truncated or corrupt".

Every write has a Content-MD5 checksum, so a bucket can have Object Lock. To compute it, a restore or a
move copies each file above 16 MiB to TMPDIR, which needs room for the largest file.`
}

// Help implements kong.HelpProvider.
func (*Restore) Help() string {
	return `A restore adds communities and never overwrites one. Before it commits, it reads back the rows and
files, compares counts and hashes, and verifies each event's signature and each audit chain. If anything
fails, nothing is restored. --allow-damaged accepts forgeries. Search is incomplete until its index is
rebuilt, which can take hours. Results say so, except those of a NIP-50 filter.

--as changes the hostname, but links in existing messages keep the old one. If the relay has another
relay key or audit key, the restore acts as a rotation. The relay-wide audit log is restored only if the
relay's own is empty.`
}

// Help implements kong.HelpProvider.
func (*Objects) Help() string {
	return `A missing object has a database row but no file. An orphaned object has a file but no row. Both can
occur after a database restore, or after a failover that lost commits. Copy missing objects from an
earlier version of the bucket. --delete-orphans deletes the orphans after seven days, and refuses while
anything is missing.`
}

// Help implements kong.HelpProvider.
func (*Doctor) Help() string {
	return `The exit status is 1 if there is an error, or a warning with --strict. The command needs one running
ingest replica, and works even if Postgres or NATS is down. Errors cannot be ignored.`
}

// Help implements kong.HelpProvider.
func (*Status) Help() string {
	return `Each row is one replica. CONNS counts client connections, and SUBS counts live subscriptions. Replicas
respond over NATS, so one that is stopped, frozen or disconnected from NATS is not listed.

RATE counts events from clients for a gateway, submitted events for ingest, deliveries to subscriptions
for fanout, requests for search and media, entries for audit, and finished runs for workflow. With
--json, the output has cumulative counters instead of rates.

For ingest, BACKLOG counts the batches of stored events that the replica has not yet sent to NATS. For
fanout, it counts the messages from NATS whose events wait for delivery. For workflow, it counts the
cluster's unfinished runs.

The second table lists the consumers, which are the services that process committed events in the
background. LAG is the age of the oldest event that a consumer has not processed. A dead letter is one
that it has failed to process.`
}

// Help implements kong.HelpProvider.
func (*Selftest) Help() string {
	return `The command creates and deletes a closed community, selftest-*.invalid. Each run leaves a record of the
deleted community in the database, so use "apiary client ping" for frequent probes. If the relay has no
relay key, the test skips the workflow step.`
}

// Help implements kong.HelpProvider.
func (*Reindex) Help() string {
	return `Searches keep working, because documents are replaced in place, newest first. The rebuild runs in the
search service and continues if you interrupt the command or a replica restarts.

You need this command only after changing the database by hand. Search starts a rebuild by itself when
it needs one: after an upgrade that changes how text is indexed, after a restore, or when it has lagged
so long that it missed events.`
}

// Help implements kong.HelpProvider.
func (*Bundle) Help() string {
	return `The command works while the relay is broken, and lists what it could not collect in errors.txt.

A bundle has the doctor's findings, and each replica's settings, metrics and stack traces. It has no
secret settings, credentials in URLs, events, files or logs. It does have hostnames, IP addresses, file
paths and the public keys in your settings. Review any logs that you send with it.`
}

// Help implements kong.HelpProvider.
func (*confirmClockCmd) Help() string {
	return `If you do nothing, the relay accepts the clock once the difference has lasted for as long as it is
large. For example, after a weekend without power, deletion is two days late for two days. It accepts a
wrong clock in the same way, and then deletes early.`
}
