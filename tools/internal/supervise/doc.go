// Package supervise starts child processes, restarts them with exponential backoff, and stops them.
//
// Each child has its own process group, so Ctrl-C reaches only the supervisor, which controls the
// shutdown order. On Linux, the kernel kills the children if the supervisor dies. That signal is
// tied to the forking thread, so all forks run on one locked OS thread.
package supervise
