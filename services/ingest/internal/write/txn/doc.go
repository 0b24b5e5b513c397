// Package txn provides the database primitives that ingest's feature packages share: retries, and
// Tx, the handle through which a command or RPC changes a community.
//
// # Locking
//
// The community lock is the row lock on the community's head (see package commitlog). A transaction
// takes it before it reads or changes anything in the community, and holds it until the commit. A
// community's transactions therefore run one at a time. One that spans several communities locks
// them in ascending order.
//
// Only state that communities share needs another lock, such as Tx.LockOwner. It is taken after the
// community lock.
package txn
