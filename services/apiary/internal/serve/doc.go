// Package serve implements "apiary serve". It locks the data directory, starts Postgres, NATS and
// the services in that order, and stops them in reverse within ten seconds.
//
// The data directory contains:
//
//	lock           locked while the process runs
//	postgres/      the local Postgres cluster, unless postgres.url is set
//	postgres.external
//	               exists once the server has run with postgres.url
//	nats/          the embedded NATS server's directory, which holds no data
//	control/       Unix sockets for the operator commands
//	relay.key      the relay's secret key, unless ingest.relay-key is set
//	audit.key      the secret for audit checkpoints, unless audit.signing-key is set
//	escrow.key     the secret for people's keys, unless ingest.escrow-secret is set
//	operator.key   the operator's secret key, which owns the first community without --owner-link
//	admin.addr     the address of the admin server, for "apiary healthcheck"
//	<service>/     files of a service that sets boot.Descriptor.UsesDataDir
//
// If startup fails before the database lock is acquired, the keys and directories created by that
// attempt are removed. Existing data is never deleted.
package serve
