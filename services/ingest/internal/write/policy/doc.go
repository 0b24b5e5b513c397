// Package policy decides which events may be written. It defines the order of the checks and their
// client-facing messages. It never accesses the database or the clock.
//
// CheckKind and Check need only the submission. Authorize also needs a State, and must run in the
// transaction that stores the event, under the locks that keep the State valid. Rules specific to
// one command belong to its handler; see package command.
//
// All functions are safe for concurrent use as long as their arguments are not modified.
package policy
