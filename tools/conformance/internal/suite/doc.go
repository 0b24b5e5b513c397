// Package suite runs conformance cases and reports their results. It also provides the users,
// subscriptions and assertions that cases are written with.
//
// A case uses T much like testing.T. A failed assertion stops the case with runtime.Goexit, so only
// the case's own goroutine may call methods of T, User and Sub. Other goroutines must use
// client.Conn, whose methods return errors. A case's connections are closed when it finishes.
package suite
