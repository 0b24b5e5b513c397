package access

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/nostr"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

type fixedChecker struct{ out *searchv1.CheckAccessResponse }

func (c fixedChecker) CheckAccess(
	context.Context, *searchv1.CheckAccessRequest, ...grpc.CallOption,
) (*searchv1.CheckAccessResponse, error) {
	return c.out, nil
}

// allowing returns a response that allows one key until the time 100.
func allowing() *searchv1.CheckAccessResponse {
	return &searchv1.CheckAccessResponse{
		Allowed: []bool{true}, Moderator: []bool{false}, ValidUntil: []int64{100},
		CommunityAclVersion: 2, ChannelAclVersion: 3, ChannelId: 7, Epoch: 1,
	}
}

func TestGrant_IsFreshOnlyForCoveredEvents(t *testing.T) {
	t.Parallel()
	topic := NewTopic(1, "hive")
	permissions := topic.Acquire([]nostr.PubKey{{1}})
	require.False(t, permissions[0].Fresh(Versions{}), "unchecked")
	require.NoError(t, topic.Check(t.Context(), fixedChecker{allowing()}, Versions{}, permissions))
	covered := Versions{Community: 2, Channel: 3, ChannelID: 7, Epoch: 1, Time: 99}
	require.True(t, permissions[0].Fresh(covered))
	for name, change := range map[string]func(*Versions){
		"community version": func(v *Versions) { v.Community++ },
		"channel version":   func(v *Versions) { v.Channel++ },
		"channel":           func(v *Versions) { v.ChannelID-- },
		"epoch":             func(v *Versions) { v.Epoch++ },
		"expiry":            func(v *Versions) { v.Time++ },
	} {
		v := covered
		change(&v)
		require.False(t, permissions[0].Fresh(v), name)
	}
}

func TestTopic_ReferenceCountsGrants(t *testing.T) {
	t.Parallel()
	topic := NewTopic(1, "")
	first := topic.Acquire([]nostr.PubKey{{1}})
	second := topic.Acquire([]nostr.PubKey{{1}})
	require.Same(t, first[0], second[0])
	topic.Release(first)
	require.Len(t, topic.permissions, 1)
	topic.Release(second)
	require.Empty(t, topic.permissions)
}

func TestCheck_RejectsInvalidResponses(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*searchv1.CheckAccessResponse){
		"allowed":     func(r *searchv1.CheckAccessResponse) { r.Allowed = nil },
		"moderator":   func(r *searchv1.CheckAccessResponse) { r.Moderator = nil },
		"valid_until": func(r *searchv1.CheckAccessResponse) { r.ValidUntil = nil },
		"expired":     func(r *searchv1.CheckAccessResponse) { r.ValidUntil[0] = 50 },
	} {
		out := allowing()
		change(out)
		topic := NewTopic(1, "hive")
		permissions := topic.Acquire([]nostr.PubKey{{1}})
		require.ErrorIs(t, topic.Check(t.Context(), fixedChecker{out}, Versions{Time: 50}, permissions),
			ErrInvalidResponse, name)
		require.False(t, permissions[0].Allows(Versions{}), name)
	}
}
