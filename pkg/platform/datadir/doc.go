// Package datadir locates and locks a local data directory and writes private files durably.
//
// The lock is an advisory file lock, which the kernel releases when the process exits, so a crash
// never leaves a stale lock. The package never deletes files that it did not create. Of Dir's
// methods, only Path is safe for concurrent use.
package datadir
