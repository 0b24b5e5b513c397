package policy

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// parseReminder sets ve.DueAt (NIP-ER). A completed or canceled reminder has no not_before tag.
func (ve *ValidatedEvent) parseReminder(now time.Time) Verdict {
	at, ok, err := ve.Event.NotBefore()
	switch {
	case err != nil:
		return Invalid("malformed not_before")
	case !ok:
		return Verdict{}
	case at > now.Add(nostr.MaxReminderDelay).Unix():
		return Invalid("not_before too far in future")
	}
	ve.DueAt = at
	return Verdict{}
}

// expiresBeforeDue reports whether ev is a reminder that could never fire.
func expiresBeforeDue(ev *nostr.Event, expiresAt int64) bool {
	due, ok, err := ev.NotBefore()
	return ev.Kind == nostr.KindReminder && err == nil && ok && expiresAt <= due
}
