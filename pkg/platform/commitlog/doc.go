// Package commitlog is each community's ordered log. It defines how events are stored, appends them, and
// delivers committed events, audit records and purges to durable consumers.
//
// # The log
//
// The table ingest.events is the log. Each community has a head row, whose seq counts its entries.
// An append locks that row until the commit, so seq order is commit order, and a snapshot that sees
// a seq also sees all lower numbers. Entries that are not stored events are in commitlog.entries. A
// seq that is in neither table belonged to something that has been deleted.
//
// A failover can lose the last entries, and their numbers are then used again. A [Position]
// therefore pairs seq with the database epoch in which it was assigned, and the SQL function
// commitlog.resolve tells whether the log still has it. A reader at a lost position must start
// over, because it has seen events that their authors may publish again. Clients never see a
// position, because it counts hidden events.
//
// # Encodings
//
// Index width is the largest cost of a write, so indexes hold 64-bit keys in place of values:
//
//	column      Go           SQL                 holds
//	ord         [Ord]        ingest.ord          created_at and the first 30 bits of the ID
//	author_key  [AuthorKey]  ingest.author_key   the first 64 bits of the public key
//	tag_keys    [IndexKey]   ingest.index_key    a keyed hash of each tag's name and first value
//	body        [Pack]       ingest.unpack       the JSON, with IDs, keys and signatures in binary
//
// Clients can make ord and author_key collide, so queries also compare the full ID and public key.
// They cannot do so for tag keys, which depend on a secret of the community. No read access depends
// on a key: the audience column holds whole public keys.
//
// # Consumers
//
// A consumer has a cursor in each community's log. It reads a [Batch] of the
// entries after the cursor, and moves the cursor in the transaction of their effect. The move is a
// compare-and-set, so each effect happens once, and in order, with any number of replicas. An entry
// that can never be processed becomes a dead letter, and the cursor moves on.
//
// NATS wakes a consumer for the communities that have new entries. One statement a second finds all
// other work, so losing NATS adds up to a second of latency but loses no data. With several
// replicas, the interval and that latency can grow to four seconds.
//
// Replicas rarely compete for a batch, because each leaves a community alone for two seconds after
// another has moved its cursor. That is only a hint: correctness does not depend on time.
//
// Consumers have no privileges on the log's tables. The SQL function commitlog.read returns only
// the entries after the caller's cursor, and commitlog.advance only moves it forward.
//
// To add a consumer, insert a row into commitlog.consumers in the service's migration, along with a
// cursor for each existing community, and run a [Consumer] with the same name.
package commitlog
