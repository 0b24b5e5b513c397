package policy

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// parseReminder sets c.DueAt (NIP-ER). A completed or canceled reminder has no not_before tag.
func (c *Candidate) parseReminder(now time.Time) Verdict {
	at, ok, err := c.Event.NotBefore()
	switch {
	case err != nil:
		return Invalid("malformed not_before")
	case !ok:
		return Verdict{}
	case at > now.Add(nostr.MaxReminderDelay).Unix():
		return Invalid("not_before too far in future")
	case c.ExpiresAt != 0 && c.ExpiresAt <= at:
		return Invalid("expiration before not_before")
	}
	c.DueAt = at
	return Verdict{}
}
