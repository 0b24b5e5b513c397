// Package commitlog delivers committed events, audit records and purges to durable consumers.
//
// The log is stored in Postgres. Each transaction appends one batch and one delivery row per
// interested consumer, and the batch is retained until those deliveries are acknowledged. NATS only
// wakes idle consumers, so losing it adds up to a second of latency but loses no data.
//
// Delivery is at least once: a handler must be idempotent, for example by storing Message.Key with
// its effect. A consumer's replicas share the work by leasing the oldest deliveries. Retries and
// concurrent replicas can reorder batches.
//
// To add a consumer, insert a row into commitlog.consumers in the service's migration and run a
// Consumer with the same name.
package commitlog
