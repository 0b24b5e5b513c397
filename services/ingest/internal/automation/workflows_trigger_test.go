package automation_test

import (
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestTrigger_AuthorizesWithoutParsingDefinition(t *testing.T) {
	f := storetest.New(t).WithKey()
	id, channel := nostrtest.Tag("d", uuid.New().String()), nostrtest.Channel("ops")
	f.MustAccept(f.Command(f.Community, "alice", nostr.KindCreateChannel, channel, nostrtest.Tag("name", "Ops")))
	exec := func(query string, args ...any) {
		_, err := f.Admin.Exec(t.Context(), query, args...)
		require.NoError(t, err)
	}
	const (
		delay   = "steps: [{id: a, action: delay, duration: 1}]"
		webhook = "steps: [{id: a, action: call_webhook, url: 'https://a.test'}]"
	)
	for i, tc := range []struct{ source, role, want string }{
		{webhook, "member", "not authorized"},
		{webhook, "admin", "run_id"},
		{delay, "member", "run_id"},
		{delay + "\nenabled: false", "owner", "disabled"},
	} {
		at := nostrtest.CreatedAt(time.Now().Unix() + int64(i))
		exec(`UPDATE ingest.channel_members SET role = 'owner'`)
		saved := f.Submit(f.Command(f.Community, "alice", nostr.KindWorkflow, id, channel, at,
			nostrtest.Content("name: x\ntrigger: {on: manual}\n"+tc.source)))
		require.True(t, saved.Accepted(), saved.Message)
		exec(`UPDATE ingest.channel_members SET role = $1`, tc.role)
		exec(`UPDATE workflow.versions SET source = 'invalid'`)
		v := f.Submit(f.Command(f.Community, "alice", nostr.KindTriggerWorkflow, id, at, nostrtest.Content("")))
		require.Contains(t, v.Message, tc.want, "case %d", i)
	}
}
