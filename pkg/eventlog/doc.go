// Package eventlog defines how events are stored in their community's log, and appends to it.
//
// # The log
//
// The table ingest.events is the log. Each community has a head row, whose seq counts its entries.
// An append locks that row until the commit, so seq order is commit order, and a snapshot that sees
// a seq also sees all lower ones. Entries that are not stored events are in commitlog.entries. A seq
// that is in neither table belonged to something that has been deleted.
//
// A failover can lose the last entries, and their numbers are then used again. A [Position]
// therefore pairs seq with the database history in which it was assigned, and the SQL function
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
package eventlog
