// Package local runs Postgres as a child process, using installed or downloaded binaries. The
// server keeps its state in one directory and listens only on a Unix socket. The all-in-one uses it
// when no database is configured, and tools/pgtmp uses it for temporary servers.
//
// The directory contains:
//
//	lock   locked while the Cluster runs (see package datadir)
//	data   PGDATA
//	run    the socket directory, or a symlink into /tmp if the path is too long
//
// Postgres cannot run as root, so a root process starts it as an unprivileged user. The server has
// its own process group so that Ctrl-C reaches only the parent, which stops Postgres last. If the
// parent dies, Linux signals the server to shut down. Failing that, the next Start stops it.
//
// The package never deletes data or runs two servers on one directory. It supports only Unix
// systems. Cluster's methods are safe for concurrent use.
package local
