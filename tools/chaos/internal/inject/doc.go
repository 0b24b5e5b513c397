// Package inject applies a scenario's faults to a cluster and restores the cluster afterward. It
// records the start and end of each fault, so that the checker can tell which disconnects are
// expected.
package inject
