// Package commitlog delivers committed events, audit records and purges to durable consumers.
//
// A consumer has a cursor in each community's log (see package eventlog). It reads a [Batch] of the
// entries after the cursor, and moves the cursor in the transaction of their effect. The move is a
// compare-and-set, so each effect happens once, and in order, with any number of replicas. An entry
// that can never be processed becomes a dead letter, and the cursor moves on.
//
// NATS wakes a consumer for the communities that have new entries. One statement a second finds all
// other work, so losing NATS adds up to a second of latency but loses no data.
//
// Replicas rarely compete for a batch, because each leaves a community alone for two seconds after
// another has moved its cursor. That is only a hint: correctness does not depend on time.
//
// Consumers have no privileges on the log's tables. The SQL function commitlog.read returns only
// what lies after the caller's cursor, and commitlog.advance only moves it forward.
//
// To add a consumer, insert a row into commitlog.consumers in the service's migration, along with a
// cursor for each existing community, and run a [Consumer] with the same name.
package commitlog
