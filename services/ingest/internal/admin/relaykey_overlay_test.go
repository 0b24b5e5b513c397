package admin_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/keystate"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/relaykey"
)

func now() time.Time { return time.Unix(1_700_000_000, 0) }

func TestSignOverlays_SignsWithRelayKey(t *testing.T) {
	s := relaykey.NewOverlays(nil, nostrtest.Key("relay"), keyIsCurrent, now)
	resp, err := s.SignOverlays(t.Context(), &ingestv1.SignOverlaysRequest{Overlays: []*ingestv1.Overlay{
		{Kind: 39006, Tags: []*ingestv1.OverlayTag{{Values: []string{"d", "lobby:head"}}}, Content: "{}"},
		{Kind: 39005, Tags: []*ingestv1.OverlayTag{{Values: []string{"h", "lobby"}}}, CreatedAt: 5},
	}})
	require.NoError(t, err)
	require.Len(t, resp.GetEvents(), 2)
	ev, err := wire.DecodeEvent(resp.GetEvents()[0], wire.DefaultLimits())
	require.NoError(t, err)
	require.NoError(t, ev.Verify())
	require.Equal(t, nostrtest.PubKey("relay"), ev.PubKey)
	require.Equal(t, nostr.Tags{{"d", "lobby:head"}}, ev.Tags)
	require.Equal(t, now().Unix(), ev.CreatedAt)
	require.Equal(t, "{}", ev.Content)
	ev, err = wire.DecodeEvent(resp.GetEvents()[1], wire.DefaultLimits())
	require.NoError(t, err)
	require.Equal(t, int64(5), ev.CreatedAt)
}

func TestSignOverlays_ReusesOnlyValidSignatures(t *testing.T) {
	var keyErr error
	s := relaykey.NewOverlays(nil, nostrtest.Key("relay"), func() error { return keyErr }, now)
	req := &ingestv1.SignOverlaysRequest{}
	for i := range 12 {
		req.Overlays = append(req.Overlays, &ingestv1.Overlay{
			Kind: 39005, Tags: []*ingestv1.OverlayTag{{Values: []string{"h", "lobby"}}},
			Content: strings.Repeat("x", i%2), CreatedAt: int64(1 + i%3),
		})
	}
	resp, err := s.SignOverlays(t.Context(), req)
	require.NoError(t, err)
	for i, want := range req.GetOverlays() {
		ev, err := wire.DecodeEvent(resp.GetEvents()[i], wire.DefaultLimits())
		require.NoError(t, err)
		require.NoError(t, ev.Verify())
		require.Equal(t, want.GetContent(), ev.Content)
		require.Equal(t, want.GetCreatedAt(), ev.CreatedAt)
	}
	keyErr = keystate.ErrNotCurrent
	_, err = s.SignOverlays(t.Context(), req)
	require.ErrorIs(t, err, keystate.ErrNotCurrent)
}

func TestSignOverlays_RejectsInvalidRequests(t *testing.T) {
	s := relaykey.NewOverlays(nil, nostrtest.Key("relay"), keyIsCurrent, now)
	many := make([]*ingestv1.Overlay, 257)
	for i := range many {
		many[i] = &ingestv1.Overlay{Kind: 39006}
	}
	for name, overlays := range map[string][]*ingestv1.Overlay{
		"a note":        {{Kind: 1}},
		"members":       {{Kind: 13534}},
		"state":         {{Kind: 39000}},
		"metadata":      {{Kind: 39000, Tags: []*ingestv1.OverlayTag{{Values: []string{"d", "lobby"}}}}},
		"pin list":      {{Kind: 39005, Tags: []*ingestv1.OverlayTag{{Values: []string{"d", "lobby"}}}}},
		"kind overflow": {{Kind: 1<<16 + 39005}},
		"too long":      {{Kind: 39006, Content: strings.Repeat("x", 16<<10+1)}},
		"too many tags": {{Kind: 39006, Tags: make([]*ingestv1.OverlayTag, 9)}},
		"too many":      many,
	} {
		t.Run(name, func(t *testing.T) {
			_, err := s.SignOverlays(t.Context(), &ingestv1.SignOverlaysRequest{Overlays: overlays})
			require.Equal(t, fault.Invalid, fault.ReasonOf(err))
		})
	}
	_, err := relaykey.NewOverlays(nil, nil, keyIsCurrent, now).SignOverlays(t.Context(), &ingestv1.SignOverlaysRequest{})
	require.Equal(t, fault.Restricted, fault.ReasonOf(err))
}

func keyIsCurrent() error { return nil }

func TestOverlays_WaitForTheDatabaseToConfirmTheKey(t *testing.T) {
	s := relaykey.NewOverlays(nil, nostrtest.Key("relay"), func() error { return keystate.ErrNotCurrent }, now)
	_, err := s.SignOverlays(t.Context(), &ingestv1.SignOverlaysRequest{})
	require.ErrorIs(t, err, keystate.ErrNotCurrent)
	_, err = s.GetRelayKey(t.Context(), &ingestv1.GetRelayKeyRequest{})
	require.ErrorIs(t, err, keystate.ErrNotCurrent)
	_, err = s.GetCursorKey(t.Context(), &ingestv1.GetCursorKeyRequest{})
	require.ErrorIs(t, err, keystate.ErrNotCurrent)
}
