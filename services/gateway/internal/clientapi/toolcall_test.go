package clientapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// undecided is a relay on which no approval is ever decided.
type undecided struct{ waiting chan<- struct{} }

func (u undecided) RoundTrip(r *http.Request) (*http.Response, error) {
	u.waiting <- struct{}{}
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestToolCall_HoldsNoSlotWhileItWaits(t *testing.T) {
	t.Parallel()
	a := &API{toolCalls: limit.NewShares(nil, "calls", toolCalls), toolWaits: limit.NewShares(nil, "waits", toolWaits)}
	var calls sync.WaitGroup
	t.Cleanup(calls.Wait)
	waiting := make(chan struct{})
	for n := range 8 * 17 { // more than one person, and all together, may run at once
		quotaOwner := limit.QuotaOwner{Community: tenant.ID(1 + n%2), Person: nostr.PubKey{1, byte(n % 8)}}
		call := &toolCall{api: a, quotaOwner: quotaOwner, size: 100, next: undecided{waiting}}
		require.NoError(t, call.start())
		calls.Go(func() {
			defer call.end()
			relay := sdk.New(sdk.Config{URL: "http://team.example", Token: "apiary_turn", Transport: call})
			defer relay.Close()
			api.AwaitApproval.Call(t.Context(), relay, api.TurnApprovalRef{ID: "1"})
		})
		<-waiting
	}
	third := &toolCall{api: a, quotaOwner: limit.QuotaOwner{Community: 3, Person: nostr.PubKey{2}}}
	require.NoError(t, third.start())
}

func TestToolCall_LimitsAPersonsCallsAndWaits(t *testing.T) {
	t.Parallel()
	a := &API{toolCalls: limit.NewShares(nil, "calls", toolCalls), toolWaits: limit.NewShares(nil, "waits", toolWaits)}
	alice := limit.QuotaOwner{Community: 1, Person: nostr.PubKey{1}}
	newCall := func() *toolCall {
		return &toolCall{api: a, quotaOwner: alice, size: 1, next: undecided{make(chan struct{}, 1)}}
	}
	for range 16 {
		require.NoError(t, newCall().start())
	}
	require.ErrorIs(t, newCall().start(), errTooManyToolCalls)

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	wait := func() error {
		r := httptest.NewRequestWithContext(canceled, http.MethodGet, awaitPath+"1", nil)
		_, err := newCall().RoundTrip(r) //nolint:bodyclose // there is no response
		return err
	}
	for range 64 {
		require.ErrorIs(t, wait(), context.Canceled)
		_, refusal := a.toolWaits.TryAcquire(alice, 1)
		require.Nil(t, refusal)
	}
	require.ErrorIs(t, wait(), errTooManyToolCalls)
}
