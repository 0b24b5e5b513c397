package importer

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/services/apiary/internal/cli/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/cli/operator"
)

// startCommunity starts a relay with an open community at host. It returns the gateway's address, and the flags
// with which a command reaches ingest.
func startCommunity(t *testing.T, host string) (gateway string, flags []string) {
	t.Helper()
	cfg := apiary.DefaultConfig()
	cfg.Gateway.Listen = config.Loopback(0)
	cfg.Ingest.RelayKey = config.NewSecret(nostrtest.Key("relay").Hex())
	tel, err := telemetry.New(t.Context(), telemetry.Config{}, "test", "", t.Output())
	require.NoError(t, err)
	dir, err := os.MkdirTemp("", "apiary") //nolint:usetesting // a socket's path must be short
	require.NoError(t, err)
	ingest := "unix://" + filepath.Join(dir, "socket")
	relay, err := apiary.New(t.Context(), cfg, boot.Host{
		DataDir: t.TempDir(), NATS: bustest.Config(), EmbeddedNATS: bustest.New(t), Metrics: tel.Registry,
		Postgres: new(config.MustDefault(database.Connector{URL: config.NewSecret(pgtest.URL(t)), MaxConns: 3})),
		RPC: rpc.Deps{
			Log: slog.New(slog.DiscardHandler), MeterProvider: tel.MeterProvider, TracerProvider: tel.TracerProvider,
		},
	}, map[string]string{"ingest": ingest})
	require.NoError(t, err)
	ready := make(chan struct{})
	done := make(chan error, 1)
	go func() { done <- relay.Run(t.Context(), func() { close(ready) }) }()
	select {
	case <-ready:
	case err := <-done:
		t.Fatal(err)
	}
	t.Cleanup(func() {
		<-done
		relay.Close()
		require.NoError(t, os.RemoveAll(dir))
	})
	flags = []string{"--ingest", ingest, "--auth.key", relay.OperatorKey().Reveal()}
	parsed, err := kong.Must(new(operator.Community)).
		Parse(append([]string{"create", host, "--name", "Team", "--access", "open"}, flags...))
	require.NoError(t, err)
	create := parsed.Selected().Target.Addr().Interface().(command.Command)
	require.NoError(t, create.Run(t.Context(), command.Env{Out: io.Discard, Err: io.Discard}))
	return relay.Addr().String(), flags
}

func TestExport_OfAChannelRevealsNothingElse(t *testing.T) {
	t.Parallel()
	gateway, flags := startCommunity(t, "team.example")
	ann := sdk.New(sdk.Config{URL: "http://team.example", Addr: gateway, Key: nostrtest.Key("ann")})
	defer ann.Close()
	publish := func(kind nostr.Kind, content string, tags ...nostr.Tag) string {
		ev := &nostr.Event{Kind: kind, Content: content, Tags: tags}
		_, err := ann.Publish(t.Context(), ev)
		require.NoError(t, err)
		return ev.ID.String()
	}
	publish(nostr.KindText, "a note")
	for _, h := range []string{"plans", "payroll"} {
		publish(nostr.KindCreateChannel, "", nostr.Tag{"h", h}, nostr.Tag{"name", h}, nostr.Tag{"private"})
		message := publish(nostr.KindChat, "about "+h, nostr.Tag{"h", h})
		publish(nostr.KindComment, "comment on "+h, nostr.Tag{"E", message})
	}
	export := func(channel string) (string, error) {
		var cmd Export
		_, err := kong.Must(&cmd).Parse(append([]string{"team.example", "-", "--channel", channel}, flags...))
		require.NoError(t, err)
		var out strings.Builder
		err = cmd.Run(t.Context(), command.Env{Out: &out, Err: io.Discard})
		return out.String(), err
	}
	out, err := export("plans")
	require.NoError(t, err)
	for text, want := range map[string]bool{
		"about plans": true, "comment on plans": true, `"kind":39000`: true,
		"payroll": false, "a note": false, `"kind":13534`: false,
	} {
		require.Equal(t, want, strings.Contains(out, text), text)
	}

	publish(nostr.KindDeleteChannel, "", nostr.Tag{"h", "payroll"})
	out, err = export("payroll")
	require.ErrorContains(t, err, "no channel")
	require.Empty(t, out)
}
