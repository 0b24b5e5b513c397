package cli

// This file has the longer help of the commands. Kong reflows each paragraph.

// Help implements kong.HelpProvider.
func (*serveCmd) Help() string {
	return `The community "localhost" belongs to the person who opens the link that "make up" or --owner-link
prints. If the first start printed no such link, the community belongs to the key in the file
operator.key, in the data directory. To act as that owner, pass the file to the client with --key.

That community starts open only if the relay listens on a loopback address, and accepting the owner link
closes it. On any other address it starts closed, and operator.key is one of its owners. With an owner
link or a closed community, the default key of "apiary client" on that machine starts as a member.

If operator.key in the data directory holds a retired or unknown key, the relay moves the file aside
with a warning, and creates a new key. The new key gets the old key's role and channels in "localhost".`
}

// Help implements kong.HelpProvider.
func (*authKeygenCmd) Help() string {
	return `The file trusted-keys lists each retired key as retired:PUBKEY, and keygen keeps those entries. You can
add such an entry for a key that you replaced earlier. If you start a new directory, copy the old
trusted-keys into it first, so that keygen retires all of the old keys.

A key is retired once an ingest replica has started with such a list. Within ten seconds, the running
replicas close their connections to the key's holder. A replica does not start if it holds or trusts
that key. The key that encrypts NATS changes at once, which has the effect of a NATS restart: a device
that is pairing must start again, and presence can take a minute to recover. After a restore from an
archive, services accept a retired key until ingest has started with the current list. NATS itself does
not know that a key is retired, and accepts its login if you put an old nats-users.conf back.`
}

// Help implements kong.HelpProvider.
func (*migrateUpCmd) Help() string {
	return `A migration can need a lock on a table that a long transaction, such as a backup, is using. Other
queries queue behind a migration that waits for a lock. So the migration waits for at most 500 ms, and
then releases its locks and tries again.

The migration fails after about four minutes of such retries. Run it again when the long transaction has
ended. It continues where it stopped.`
}
