package agent

import "golang.org/x/sys/unix"

// Protect keeps the same user's other processes from reading this one's environment and memory, which
// hold the runner credential. It does not stop root.
func Protect() error { return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) }
