// Package local starts relays on this machine: the all-in-one server, other programs to compare it
// with, and a multi-process cluster with one NATS server and one Postgres server. It can inject
// faults into the cluster.
//
// Between Start and Close, the Cluster methods that act on a single process are safe for concurrent
// use.
package local
