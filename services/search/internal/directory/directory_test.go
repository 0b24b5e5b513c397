package directory

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// fakeReplica simulates a standby whose ACL version advances over time.
type fakeReplica struct {
	start    time.Time
	primary  bool
	err      error
	channels []string // channels passed to TopicAccess
}

// version starts at 1 and increases every 100 ms.
func (r *fakeReplica) version() uint64 { return 1 + uint64(time.Since(r.start)/(100*time.Millisecond)) }

// CommunityByHost resolves every host to community 1. lost.example is removed at version 3, and
// archived.example is archived at version 4.
func (r *fakeReplica) CommunityByHost(_ context.Context, hosts []string) (store.Community, bool, error) {
	v := r.version()
	c := store.Community{ID: 1, Version: v, Standby: !r.primary}
	switch hosts[0] {
	case "lost.example":
		return c, v < 3, r.err
	case "archived.example":
		c.Archived = v >= 4
	}
	return c, true, r.err
}

func (r *fakeReplica) TopicAccess(
	_ context.Context, _ tenant.ID, h string, _ []nostr.PubKey, _ ...store.ChannelCheck,
) (store.Topic, error) {
	r.channels = append(r.channels, h)
	v := r.version()
	return store.Topic{
		Community: access.Community{Active: true}, Standby: !r.primary, CommunityVersion: v,
		Time:    time.Now().UnixMicro(),
		Channel: &store.TopicChannel{Version: v},
	}, r.err
}

func TestAccess_WaitsForReplica(t *testing.T) {
	for _, tt := range []struct {
		name               string
		primary            bool
		community, channel uint64
		time               time.Duration
		wait               time.Duration
		reason             fault.Reason
	}{
		{"up to date", false, 1, 1, 0, 0, fault.Accepted},
		{"community version lags", false, 3, 1, 0, 200 * time.Millisecond, fault.Accepted},
		{"channel version lags", false, 1, 4, 0, 300 * time.Millisecond, fault.Accepted},
		{"too far behind", false, 1, 100, 0, time.Second, fault.Overloaded},
		{"primary ignores versions", true, 100, 100, 0, 0, fault.Accepted},
		{"standby clock lags", false, 1, 1, 150 * time.Millisecond, 150 * time.Millisecond, fault.Accepted},
		{"primary clock lags", true, 1, 1, 150 * time.Millisecond, 150 * time.Millisecond, fault.Accepted},
		{"clock too far behind", true, 1, 1, time.Minute, time.Second, fault.Overloaded},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				d := New(&fakeReplica{start: start, primary: tt.primary}, time.Second)
				topic, err := d.Access(t.Context(), 1, "lobby", nil, store.MinState{
					Community: tt.community, Channel: tt.channel, Time: start.Add(tt.time).UnixMicro(),
				})
				require.Equal(t, tt.reason, fault.ReasonOf(err))
				require.GreaterOrEqual(t, time.Since(start), tt.wait)
				require.LessOrEqual(t, time.Since(start), tt.wait+maxPollInterval)
				if err == nil && !tt.primary {
					require.GreaterOrEqual(t, topic.CommunityVersion, tt.community)
					require.GreaterOrEqual(t, topic.Channel.Version, tt.channel)
				}
			})
		})
	}
}

func TestResolve_WaitsForReplica(t *testing.T) {
	for _, tt := range []struct {
		name, host string
		primary    bool
		want       MinVersion
		wait       time.Duration
		reason     fault.Reason
	}{
		{"no minimum version", "lost.example", false, MinVersion{}, 0, fault.Accepted},
		{"up to date", "lost.example", false, MinVersion{1, 1}, 0, fault.Accepted},
		{"minimum for another community", "lost.example", false, MinVersion{2, 100}, 0, fault.Accepted},
		{"host removed", "lost.example", false, MinVersion{1, 3}, 200 * time.Millisecond, fault.NotFound},
		{"community archived", "archived.example", false, MinVersion{1, 4}, 300 * time.Millisecond, fault.NotFound},
		{"host unchanged", "kept.example", false, MinVersion{1, 4}, 300 * time.Millisecond, fault.Accepted},
		{"too far behind", "kept.example", false, MinVersion{1, 100}, time.Second, fault.Overloaded},
		{"primary ignores versions", "kept.example", true, MinVersion{1, 100}, 0, fault.Accepted},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				c, err := New(&fakeReplica{start: start, primary: tt.primary}, time.Second).Resolve(t.Context(), tt.host, tt.want)
				require.Equal(t, tt.reason, fault.ReasonOf(err))
				require.GreaterOrEqual(t, time.Since(start), tt.wait)
				require.LessOrEqual(t, time.Since(start), tt.wait+maxPollInterval)
				if err == nil {
					require.EqualValues(t, 1, c.ID)
				}
			})
		})
	}
}

func TestAccess_HonorsCallerDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		_, err := New(&fakeReplica{start: time.Now()}, time.Second).Access(ctx, 1, "", nil,
			store.MinState{Community: 100, Time: time.Now().UnixMicro()})
		require.Equal(t, fault.Timeout, fault.ReasonOf(err))
	})
}

func TestAccess_InvalidChannelID(t *testing.T) {
	for _, h := range []string{"", "a b", "no\x00where", "ä"} {
		r := &fakeReplica{start: time.Now()}
		// The minimum channel version must be ignored.
		_, err := New(r, time.Second).Access(t.Context(), 1, h, nil, store.MinState{Community: 1, Channel: 100})
		require.NoError(t, err)
		require.Equal(t, []string{""}, r.channels, "an invalid channel ID must not reach the store")
	}
}

func TestDirectory_PropagatesStoreErrors(t *testing.T) {
	errStore := errors.New("broken")
	d := New(&fakeReplica{err: errStore}, time.Second)
	_, err := d.Access(t.Context(), 1, "", nil, store.MinState{})
	require.ErrorIs(t, err, errStore)
	_, err = d.Resolve(t.Context(), "relay.example", MinVersion{})
	require.ErrorIs(t, err, errStore)
}
