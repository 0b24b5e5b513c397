//go:build integration

package main

import (
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/programs"
	"github.com/apiary-relay/apiary/tools/internal/sim/fixture"
	"github.com/apiary-relay/apiary/tools/internal/sim/prose"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// The rows bypass ingest, so only the relay's answers show that they are what it would have written.
func TestPrepare_GivesPeopleAMonth(t *testing.T) {
	ctx := t.Context()
	s, err := (&scenarioFlags{Scenario: "scenarios/announcement.toml", Set: []string{
		"population = {humans = 4, channels_per_member = 3, tiers = []}", "shape.channels_per_community = 4",
	}}).parse()
	require.NoError(t, err)
	require.NoError(t, local.InTempDir(func(dir string) error {
		cfg := local.Config{Bin: programs.Bin(t), NATSServer: programs.NATSServer(t), Log: slog.New(slog.DiscardHandler)}
		for _, name := range []string{"built", "reused"} {
			var log strings.Builder
			cfg.Data = filepath.Join(dir, name)
			require.NoError(t, fixture.Prepare(ctx, s, cfg, dir, &log))
			require.Equal(t, name == "built", strings.Contains(log.String(), "creating channels"))
		}
		cluster, err := local.Start(ctx, cfg)
		require.NoError(t, err)
		defer cluster.Close(ctx)
		s.UseLocal(cluster.Plan.Backends...)
		relay := sdk.New(s.HTTP(0, s.Key(scenario.Human, 0)))
		defer relay.Close()

		unread, err := api.GetUnread.Call(ctx, relay, api.UnreadQuery{})
		require.NoError(t, err)
		require.Empty(t, unread.Channels)
		require.Greater(t, len(unread.Following), 20)
		private := api.Timeline{Channel: s.ChannelID(0, 3)}
		page, err := api.GetHistory.Call(ctx, relay, api.HistoryRequest{Timeline: private, Limit: 50})
		require.NoError(t, err)
		require.Len(t, page.Messages, 50)
		require.Greater(t, len(page.Threads), 1)
		require.Greater(t, len(page.Related), 10)
		_, err = relay.Publish(ctx, sdk.NewMessage(private.Channel, "today"))
		return err
	}))
}

func TestPrepare_SpreadsTheCorpusOverItsDays(t *testing.T) {
	ctx := t.Context()
	s, err := (&scenarioFlags{Scenario: "scenarios/search.toml", Set: []string{
		"population = {humans = 4, agents = 2, channels_per_member = 2, tiers = []}",
		"shape = {channels_per_community = 2, history_messages_per_channel = 50}", "ramp = [{users = 1, hold_secs = 1}]",
	}}).parse()
	require.NoError(t, err)
	require.NoError(t, local.InTempDir(func(dir string) error {
		cfg := local.Config{
			Bin: programs.Bin(t), NATSServer: programs.NATSServer(t), Log: slog.New(slog.DiscardHandler),
			Data: filepath.Join(dir, "copy"),
		}
		require.NoError(t, fixture.Prepare(ctx, s, cfg, dir, io.Discard))
		cluster, err := local.Start(ctx, cfg)
		require.NoError(t, err)
		defer cluster.Close(ctx)
		s.UseLocal(cluster.Plan.Backends...)
		relay := sdk.New(s.HTTP(0, s.Key(scenario.Human, 0)))
		defer relay.Close()

		halfway := time.Now().AddDate(0, 0, -s.Corpus.BulkDays/2).Unix()
		old, err := relay.Query(ctx, nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}, Until: &halfway})
		require.NoError(t, err)
		require.InDelta(t, 50, len(old), 1)
		search := nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}, Until: &halfway, Search: prose.Hot[0]}
		hits, err := relay.Query(ctx, search)
		require.Greater(t, len(hits), 20)
		return err
	}))
}
