//go:build failpoint

package failpoint

import (
	"bytes"
	"sync/atomic"
)

// Enabled reports whether failpoints are compiled in.
const Enabled = true

var dropped, duplicated, leaked, closed atomic.Bool

// Drops reports whether to withhold the JSON-encoded event from a subscription.
func Drops(raw []byte) bool { return once(raw, MarkDrop, &dropped) }

// Duplicates reports whether to deliver the event twice.
func Duplicates(raw []byte) bool { return once(raw, MarkDuplicate, &duplicated) }

// Leaks reports whether to deliver the event despite a failed access check.
func Leaks(raw []byte) bool { return once(raw, MarkLeak, &leaked) }

// Closes reports whether to close the subscription that received the event.
func Closes(raw []byte) bool { return once(raw, MarkClose, &closed) }

func once(raw []byte, mark string, done *atomic.Bool) bool {
	return bytes.Contains(raw, []byte(mark)) && done.CompareAndSwap(false, true)
}
