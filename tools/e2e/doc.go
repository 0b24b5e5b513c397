// Package e2e runs Apiary inside a test process, either as a cluster or as the all-in-one. Each
// test gets its own database and NATS server. Services call each other over in-memory connections,
// and clients use real sockets.
//
// Cluster.Kill and Cluster.Restart simulate crashes. Faults that need real processes, such as
// SIGSTOP, are tested in tools/cluster and tools/chaos.
//
// Tests read other modules' files through symbolic links in testdata, which Go's test cache tracks.
// With pkg/testkit/repo, an edit to any file in the repository would repeat them all.
//
// Methods that take a testing.TB fail that test on error and must be called from its goroutine.
package e2e
