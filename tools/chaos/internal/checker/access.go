package checker

import "time"

// access is a reader's access to a topic over time, as far as a client can tell.
type access struct {
	always  bool
	changes []change // chronological and non-overlapping
}

// throughout reports whether the reader definitely had access during the entire interval.
func (r access) throughout(from, to time.Duration) bool {
	if r.always {
		return true
	}
	certain := false
	for _, ch := range r.changes {
		switch {
		case ch.acked <= from:
			certain = ch.member
		case ch.sent <= to && !ch.member:
			return false
		}
	}
	return certain
}

// sometime reports whether the reader may have had access at any time in the interval.
func (r access) sometime(from, to time.Duration) bool {
	if r.always {
		return true
	}
	possible := false
	for _, ch := range r.changes {
		switch {
		case ch.acked < from:
			possible = ch.member
		case ch.sent <= to:
			// The change overlaps the interval, so both the old and the new state are possible.
			possible = possible || ch.member
		}
	}
	return possible
}
