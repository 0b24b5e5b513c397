package importer

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/relaytest"
	"github.com/apiary-relay/apiary/pkg/testkit/syncbuf"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/control"
	"github.com/apiary-relay/apiary/services/apiary/internal/importer/importertest"
)

var quiet = command.Env{Out: io.Discard, Err: io.Discard}

// signed returns an event. Spaces separate the elements of a tag.
func signed(t *testing.T, author string, k nostr.Kind, content string, tags ...string) *nostr.Event {
	t.Helper()
	opts := []nostrtest.Option{nostrtest.Kind(k), nostrtest.Content(content), nostrtest.CreatedAt(1_700_000_000)}
	for _, tag := range tags {
		opts = append(opts, nostrtest.Tag(strings.Fields(tag)...))
	}
	return nostrtest.Event(t, author, opts...)
}

func hexKey(name string) string { return nostrtest.PubKey(name).String() }

// importEvents runs "apiary import events" with flags, which spaces separate.
func importEvents(t *testing.T, relay importertest.Relay, host, flags string, events ...*nostr.Event) error {
	t.Helper()
	var input bytes.Buffer
	for _, ev := range events {
		input.Write(append(nostrtest.Raw(ev), '\n'))
	}
	var cmd Import
	relay.Parse(t, &cmd, append(strings.Fields(flags), host, "-", "--work-dir", t.TempDir())...)
	err := cmd.Run(t.Context(), command.Env{In: &input, Out: io.Discard, Err: io.Discard})
	if report, _ := os.ReadFile(filepath.Join(cmd.WorkDir, host+".rejected.jsonl")); len(report) > 0 {
		t.Logf("rejected: %s", report)
	}
	return err
}

func TestImport_GivesNoAccessThatTheSourceDidNot(t *testing.T) {
	t.Parallel()
	relay := importertest.Start(t)
	relay.Create(t, "open.example", "open")
	relay.Create(t, "closed.example", "closed")
	for name, test := range map[string]func(*testing.T, importertest.Relay){
		"refusals":     testImportRefusals,
		"restrictions": testImportRestrictions,
		"sizes":        testImportLimitsLinesAndRequests,
		"Slack":        testSlackNeedsAClosedCommunity,
		"downloads":    testFilesEndAnonymousDownloads,
		"closed sync":  testSyncPushesNoClosedCommunity,
		"private sync": testSyncWithholdsPrivateEvents,
	} {
		t.Run(name, func(t *testing.T) { test(t, relay) })
	}
}

func testImportRefusals(t *testing.T, relay importertest.Relay) {
	t.Helper()
	trusted := "--source-key " + hexKey("source")
	channel := signed(t, "source", nostr.KindChannelMetadata, "", "d a")
	buzzChannel := signed(t, "source", nostr.KindChannelMetadata, "", "d a", "closed", "t stream")
	members := func(tag string) *nostr.Event { return signed(t, "source", nostr.KindRelayMembers, "", tag) }
	for _, tt := range []struct {
		host, flags string
		event       *nostr.Event
		want        string
		// remedy are the flags with which the import succeeds.
		remedy string
	}{
		{"closed.example", "", channel, "workspace state signed by " + hexKey("source"), trusted},
		{"closed.example", trusted + " --members", channel, "no member list", trusted},
		{"closed.example", trusted, buzzChannel, "include banned users", trusted + " --ignore-bans"},
		{"closed.example", trusted, members("banned " + hexKey("mal") + " 0"), "has bans", trusted + " --members"},
		{"open.example", trusted, members("access closed"), "may have been closed", trusted + " --widen-access"},
		{"open.example", "", signed(t, "ann", nostr.KindChat, "", "h a"), "may have been closed", "--public-source"},
	} {
		require.ErrorContains(t, importEvents(t, relay, tt.host, "--dry-run "+tt.flags, tt.event), tt.want)
		require.NoError(t, importEvents(t, relay, tt.host, "--dry-run "+tt.remedy, tt.event), tt.want)
	}
	require.NoError(t, importEvents(t, relay, "open.example", "--dry-run "+trusted, members("access open")))
}

func testImportRestrictions(t *testing.T, relay importertest.Relay) {
	t.Helper()
	relay.Create(t, "moved.example", "closed")
	flags := "--members --source-key " + hexKey("source")
	members := signed(t, "source", nostr.KindRelayMembers, "", "access closed", "banned "+hexKey("mal")+" 0",
		"member "+hexKey("ann")+" owner", "member "+hexKey("gus")+" guest")
	channel := func(h string) *nostr.Event {
		return signed(t, "source", nostr.KindChannelMetadata, "", "d "+h, "name "+h)
	}
	require.NoError(t, importEvents(t, relay, "moved.example", flags, members, channel("deleted-later")))
	// Ingest rejects the request to vanish, which names only the source. It still applies to the input.
	_ = importEvents(t, relay, "moved.example", flags, members,
		signed(t, "ann", nostr.KindText, "kept"),
		signed(t, "vic", nostr.KindText, "vanished"),
		signed(t, "vic", nostr.KindVanish, "", "relay wss://source.example"),
		channel("deleted-before"),
		signed(t, "ann", nostr.KindChat, "in a deleted channel", "h deleted-before"),
		signed(t, "ann", nostr.KindDeleteChannel, "", "h deleted-before"),
		signed(t, "ann", nostr.KindDeleteChannel, "", "h deleted-later"),
	)

	var export Export
	var out strings.Builder
	relay.Parse(t, &export, "moved.example", "-")
	require.NoError(t, export.Run(t.Context(), command.Env{Out: &out, Err: io.Discard}))
	for text, want := range map[string]bool{
		`"kept"`: true, `"vanished"`: false, `"d","deleted-before"`: false, `"d","deleted-later"`: false,
		hexKey("ann") + `","admin"`: true, hexKey("gus") + `","guest"`: true, `"banned","` + hexKey("mal"): true,
	} {
		require.Equal(t, want, strings.Contains(out.String(), text), text)
	}
}

func testImportLimitsLinesAndRequests(t *testing.T, relay importertest.Relay) {
	t.Helper()
	line := func(size int) string { return strings.Repeat("x", size) + "\n" }
	input := string(nostrtest.Raw(signed(t, "ann", nostr.KindText, ""))) + "\n" +
		line(maxLineBytes+1) + strings.Repeat(line(batchBytes), 2)
	var cmd Import
	relay.Parse(t, &cmd, "open.example", "-")
	cmd.dryRun = true
	s, err := openSpool(t.TempDir(), cmd.Host, true)
	require.NoError(t, err)
	defer s.close()
	require.NoError(t, cmd.with(t.Context(), func(to *community) error {
		im := cmd.newImporter(quiet, to, s, nil)
		digest, err := im.read(t.Context(), strings.NewReader(input), io.NopCloser(nil))
		require.NoError(t, err)
		require.NoError(t, im.resume(t.Context(), digest))
		req := &ingestv1.ImportEventsRequest{Community: int64(to.id)}
		for im.Next < im.End {
			require.NoError(t, im.sendBatch(t.Context(), req))
			require.Less(t, len(bytes.Join(req.GetEvents(), nil)), 2*batchBytes)
		}
		return nil
	}))
	report, err := os.ReadFile(s.report.Name())
	require.NoError(t, err)
	require.True(t, bytes.Contains(report, []byte("line is longer than")))
}

func testSlackNeedsAClosedCommunity(t *testing.T, relay importertest.Relay) {
	t.Helper()
	var cmd Slack
	relay.Parse(t, &cmd, "open.example", os.DevNull, "--media", relay.Ingest, "--work-dir", t.TempDir())
	require.ErrorContains(t, cmd.Run(t.Context(), quiet), "the source may have been closed")
}

func testFilesEndAnonymousDownloads(t *testing.T, relay importertest.Relay) {
	t.Helper()
	var flags DestinationFlags
	relay.Parse(t, &flags, "open.example", "--media", relay.Ingest, "--work-dir", t.TempDir())
	require.NoError(t, flags.Open(t.Context(), quiet, func(d *Destination) error {
		_, err := d.PutFile(t.Context(), File{Name: "a"}, strings.NewReader("a"))
		require.Error(t, err, "ingest stores no files")
		settings, err := control.Call(t.Context(), d.Direct(relay.Ingest), "read", api.GetCommunitySettings,
			api.HostQuery{Host: d.Host})
		require.NoError(t, err)
		require.Equal(t, "members", *settings.Downloads)
		return nil
	}))
}

// newSync returns the command that pushes a community to a relay at url.
func newSync(t *testing.T, relay importertest.Relay, host, url string) *Sync {
	t.Helper()
	cmd := new(Sync)
	key := filepath.Join(t.TempDir(), "key")
	_, _, err := command.LoadKey(key)
	require.NoError(t, err)
	relay.Parse(t, cmd, host, url, "--direction", "push", "--key", key)
	return cmd
}

func testSyncPushesNoClosedCommunity(t *testing.T, relay importertest.Relay) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	err := newSync(t, relay, "closed.example", "ws://"+relay.Gateway).Run(ctx, quiet)
	require.ErrorContains(t, err, "closed.example is closed")
}

func testSyncWithholdsPrivateEvents(t *testing.T, relay importertest.Relay) {
	t.Helper()
	relay.Create(t, "mirrored.example", "open")
	public := signed(t, "ann", nostr.KindText, "for everyone")
	private := signed(t, "ann", nostr.KindChat, "for the channel", "h plans")
	require.NoError(t, importEvents(t, relay, "mirrored.example", "--widen-access --source-key "+hexKey("source"),
		signed(t, "source", nostr.KindChannelMetadata, "", "d plans", "name plans"), public, private))

	// The remote relay records and refuses everything.
	var received syncbuf.Buffer
	url := relaytest.Start(t, func(c relaytest.Conn) {
		for {
			_, frame, err := c.WebSocket.Read(t.Context())
			if err != nil {
				return
			}
			received.Write(frame)
			var fields []any
			json.Unmarshal(frame, &fields)
			switch fields[0] {
			case "NEG-OPEN":
				c.Send(fmt.Appendf(nil, `["NEG-ERR",%q,"invalid: no"]`, fields[1]))
			case "EVENT":
				c.Send(fmt.Appendf(nil, `["OK",%q,false,"invalid: no"]`, fields[1].(map[string]any)["id"]))
			}
		}
	})
	remote, err := client.Connect(t.Context(), client.Config{URL: url})
	require.NoError(t, err)
	defer remote.Close()
	cmd := newSync(t, relay, "mirrored.example", url)
	require.NoError(t, cmd.with(t.Context(), func(local *community) error {
		s := &syncer{Sync: cmd, env: quiet, local: local, remote: remote}
		_, err := s.compare(t.Context())
		require.ErrorContains(t, err, "invalid: no")
		require.Contains(t, received.String(), public.ID.String())
		require.NotContains(t, received.String(), private.ID.String(), "compare")

		have := map[nostr.ID]bool{public.ID: true, private.ID: true}
		result, err := s.push(t.Context(), have)
		require.NoError(t, err)
		require.Equal(t, &pushResult{Withheld: 1, Rejected: 1}, result)

		// A filter that names a channel releases only that one.
		s.filter, err = wire.DecodeFilter([]byte(`{"#h":["other"]}`), wire.DefaultLimits())
		require.NoError(t, err)
		result, err = s.push(t.Context(), have)
		require.Equal(t, &pushResult{}, result)
		return err
	}))
}

func TestReport_LimitsItsReasons(t *testing.T) {
	t.Parallel()
	report, err := newReport(filepath.Join(t.TempDir(), "report"), false)
	require.NoError(t, err)
	for i := range maxReasons + 1 {
		report.Skip("events", "id", strconv.Itoa(i))
	}
	require.NoError(t, report.close())
	require.Len(t, report.Of("events").Reasons, maxReasons)
}
