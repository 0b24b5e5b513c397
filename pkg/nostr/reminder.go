package nostr

import (
	"errors"
	"strconv"
	"time"
)

// MaxReminderDelay is how far in the future a reminder may be scheduled (NIP-ER). It is advertised
// in NIP-11 as max_not_before_delta.
const MaxReminderDelay = 365 * 24 * time.Hour

// maxNotBefore is JavaScript's Number.MAX_SAFE_INTEGER.
const maxNotBefore = 1<<53 - 1

// ErrNotBefore is returned if an event has multiple not_before tags, or the value is not a
// canonical decimal integer from 0 to 2^53-1.
var ErrNotBefore = errors.New("malformed not_before")

// NotBefore returns a reminder's due time in Unix seconds (NIP-ER). It returns false if there is no
// not_before tag, which means that the reminder is completed or canceled. A malformed tag yields
// ErrNotBefore.
func (e *Event) NotBefore() (int64, bool, error) {
	switch e.Tags.Count("not_before") {
	case 0:
		return 0, false, nil
	case 1:
	default:
		return 0, false, ErrNotBefore
	}
	text, _ := e.Tags.First("not_before")
	at, err := strconv.ParseInt(text, 10, 64)
	if err != nil || at < 0 || at > maxNotBefore || strconv.FormatInt(at, 10) != text {
		return 0, false, ErrNotBefore
	}
	return at, true, nil
}
