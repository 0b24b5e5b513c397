// Package topology plans a cluster on one machine: the command line, addresses and log file of each
// process. It does not start them.
//
// All addresses are on loopback and stay fixed, so a restarted process is reachable at its old
// address.
package topology
