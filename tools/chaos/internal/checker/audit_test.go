package checker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
)

func TestCheckAudit_CountsMissingAndExtraEntries(t *testing.T) {
	l := New()
	stored, ephemeral := nostr.ID{1}, nostr.ID{2}
	l.Publishing(stored, "den", 0, false)
	l.Publishing(ephemeral, "den", 0, true)
	l.Publishing(nostr.ID{3}, "den", 0, false) // never acknowledged
	l.Acknowledged(stored)
	l.Changing("bob", "den", true)()
	entries := []*auditlog.Entry{
		{Action: auditlog.EventCreated, ObjectID: stored.String()}, {Action: "channel_member.set", Channel: "den"},
	}
	require.Equal(t, AuditReport{Expected: 2}, l.CheckAudit(entries))
	require.Equal(t, AuditReport{Expected: 2, Missing: 2}, l.CheckAudit(nil))
	entries = append(entries, entries[0], entries[1],
		&auditlog.Entry{Action: auditlog.EventCreated, ObjectID: ephemeral.String()})
	require.Equal(t, AuditReport{Expected: 2, Extra: 3}, l.CheckAudit(entries))
}
