// Package txn provides the database primitives that ingest's feature packages share: retries,
// advisory locks, and Tx, the handle through which a command or RPC changes a community.
//
// # Locking
//
// A transaction first takes all of its advisory locks, in ascending key order. It then takes row
// locks in event_ids, addresses and the remaining tables, in that order and sorted by key. DB.Retry
// handles any deadlock that Postgres still reports.
//
//   - Writing an event takes its community and channel locks in shared mode.
//   - Changing state that writers rely on takes the corresponding lock exclusively. The community
//     lock covers membership, access settings, moderation and tombstones. The channel lock covers a
//     channel's existence, settings and members.
//
// SELECT FOR SHARE would not do. It writes to the locked rows, which costs WAL and multixacts on
// every batch, and it cannot lock the absence of a row, such as a ban or a tombstone.
package txn
