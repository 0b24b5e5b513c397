// Package presence tracks which users are connected to any gateway and the status that each last
// announced (kind 20001).
//
// # Records
//
// A NATS key-value bucket holds one record per user and gateway. Gateways refresh their records
// periodically, so a crashed gateway's records simply expire. An announcement updates the record of
// the gateway that received it, before the client gets its OK.
//
// A user keeps the latest announced status while any of their records exists, and each refresh
// copies that status into the record. A user with no record or no announcement is offline. An
// announcement that repeats the status is neither recorded nor delivered. Gateways answer most
// of those themselves. They learn statuses from the responses to their reports, and changes from NATS.
//
// An owner can announce the status of agents that have no connection (kind 20003). No gateway refreshes
// those records, so they expire unless the owner repeats the announcement.
//
// # Consistency
//
// Every replica watches the bucket and mirrors it in an in-memory registry. Before serving a
// request or expiring a record, the replica waits until it has applied the bucket's latest
// revision. If it cannot, the request fails.
//
// When an online user's last record ends, every replica tries to claim the departure in the bucket,
// and the winner publishes a relay-signed offline event. These departure events are best effort: if
// one is lost, the user appears online until the client queries again.
//
// # Concurrency
//
// Run uses three goroutines, which watch the bucket, expire records and publish departures. They
// share the registry with RPC handlers under Service.mu, which is never held during I/O.
package presence
