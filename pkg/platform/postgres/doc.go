// Package postgres provides connection pools, retrying transactions and error classification.
// Application SQL belongs to the service that owns the tables.
//
// Pools connect lazily, so a service can start while Postgres is unavailable. Operations with an
// unknown outcome are never retried. All functions are safe for concurrent use.
package postgres
