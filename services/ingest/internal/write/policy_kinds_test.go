package write_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestCheckKind_FollowsRegistry(t *testing.T) {
	for n := range 1 << 16 {
		k := nostr.Kind(n)
		v := policy.CheckKind(k)
		switch kind.Of(k).Sender {
		case kind.Relay, kind.AuthToken, kind.Reserved, kind.Unsupported:
			require.False(t, v.Accepted(), "kind %d", k)
		default:
			require.True(t, v.Accepted(), "kind %d", k)
		}
	}
	require.Equal(t, policy.Restricted("unknown event kind").WithCode(errcode.KindNotAccepted),
		policy.CheckKind(nostr.KindAuditEntry))
	require.Equal(t, policy.Verdict{Reason: fault.Restricted, Message: "relay-only kind"},
		policy.CheckKind(nostr.KindApprovalGranted))
	require.Equal(t, policy.Verdict{Reason: fault.Invalid, Message: "authorization events cannot be submitted"},
		policy.CheckKind(nostr.KindIdentityBinding))
}

// An author has only one profile, so storing it in a private channel would hide it from everyone
// else.
func TestCheck_GlobalKindsIgnoreChannel(t *testing.T) {
	for _, h := range []string{"general", "no channel"} {
		ev := nostrtest.Event(t, "alice", nostrtest.Kind(0), nostrtest.Content(`{}`), nostrtest.Tag("h", h))
		c, v := policy.Check(submission("alice"), ev, limits, now)
		require.True(t, v.Accepted())
		require.Empty(t, c.Channel)
	}
	c, v := policy.Check(submission("alice"), nostrtest.Event(t, "alice", nostrtest.Tag("h", "general")), limits, now)
	require.True(t, v.Accepted())
	require.Equal(t, "general", c.Channel, "kinds with optional scope keep their h tag")
}

func TestCheckKind_Messages(t *testing.T) {
	for _, c := range []struct {
		kind nostr.Kind
		want policy.Verdict
	}{
		{1, policy.Verdict{}},
		{22242, policy.Verdict{Reason: fault.Invalid, Message: "AUTH events cannot be submitted"}},
		{27235, policy.Verdict{Reason: fault.Invalid, Message: "authorization events cannot be submitted"}},
		{44100, policy.Verdict{Reason: fault.Invalid, Message: "membership notifications are relay-signed only"}},
		{33534, policy.Verdict{Reason: fault.Restricted, Message: "relay-only kind"}},
		{28935, policy.Verdict{Reason: fault.Restricted, Message: "relay-only kind"}},
		{8000, policy.Verdict{Reason: fault.Restricted, Message: "relay-only kind"}},
		{8001, policy.Verdict{Reason: fault.Restricted, Message: "relay-only kind"}},
		{13534, policy.Verdict{Reason: fault.Restricted, Message: "relay-only kind"}},
		{39000, policy.Verdict{Reason: fault.Restricted, Message: "relay-only kind"}},
		{39006, policy.Verdict{Reason: fault.Restricted, Message: "relay-only kind"}},
		{40902, policy.Verdict{Reason: fault.Restricted, Message: "relay-only kind"}},
	} {
		require.Equal(t, c.want, policy.CheckKind(c.kind), "kind %d", c.kind)
	}
}
