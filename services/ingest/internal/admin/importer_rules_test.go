package admin_test

import (
	"encoding/hex"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// Each case has its own community with the channel "hall", in a shared database.
func TestImport_EnforcesItsRules(t *testing.T) {
	t.Parallel()
	shared := newImportFixture(t)
	for name, run := range map[string]func(*testing.T, importFixture){
		"trash":         importChannelDeletion,
		"privacy":       importPrivacy,
		"conversations": importConversations,
		"repositories":  importRepositories,
		"workflows":     importWorkflows,
		"agents":        importAgents,
		"sanctions":     importSanctions,
		"invites":       importInvites,
		"archive":       importArchive,
		"removals":      importRemovals,
		"history":       importUntrustedHistory,
		"limits":        importLimits,
	} {
		t.Run(name, func(t *testing.T) {
			f := shared
			f.Fixture = new(*shared.Fixture)
			f.T = t
			f.Community = f.NewCommunity(name+".example", api.AccessClosed)
			f.mustApply(f.hall()...)
			run(t, f)
		})
	}
}

func newRecord(recordType importerv1.RecordType, id string, events ...*nostr.Event) *importerv1.Record {
	r := &importerv1.Record{Type: recordType, Id: id, Digest: []byte("present")}
	for _, ev := range events {
		r.Events = append(r.Events, nostrtest.Raw(ev))
	}
	return r
}

func (f importFixture) event(author string, k nostr.Kind, opts ...nostrtest.Option) *nostr.Event {
	return nostrtest.Event(f.T, author, append(opts, nostrtest.Kind(k))...)
}

// stateRecord describes a channel with one setting and the given members.
func (f importFixture) stateRecord(h string, setting nostrtest.Option, members ...nostrtest.Option) *importerv1.Record {
	r := newRecord(importerv1.RecordType_RECORD_TYPE_CHANNEL, "",
		f.event("source", nostr.KindChannelMetadata, nostrtest.Tag("d", h), setting),
		f.event("source", nostr.KindChannelMembers, members...))
	r.Channel = h
	return r
}

// rows counts the community's rows that meet a condition.
func (f importFixture) rows(table, condition string) int {
	return f.Count(`SELECT count(*) FROM `+table+` WHERE community_id = $1 AND `+condition, f.Community)
}

func importChannelDeletion(t *testing.T, f importFixture) {
	t.Helper()
	f.MustSend("ben", nostr.KindGitRepository, "", nostrtest.Tag("d", "site"), nostrtest.Tag("buzz-channel", "hall"))
	f.MustSend("owner", nostr.KindCreateChannel, "ours")
	f.mustApply(removal(f.channelRecord("hall", "")), removal(f.channelRecord("unknown", "")))
	require.Equal(t, policy.NotChannelMember, f.Send("ben", nostr.KindChat, "hall"))
	adoption := f.Send("owner", nostr.KindGitRepository, "",
		nostrtest.Tag("d", "site"), nostrtest.Tag("buzz-channel", "ours"), nostrtest.Tag("adopt"))
	require.Equal(t, fault.Restricted, adoption.Reason, "an outsider must not get a private channel's code")
	f.mustReject(channel.InTrash.Message, f.channelRecord("hall", "Hall"))
	f.EmptyTrash()
	require.Zero(t, f.rows("media.repositories", "true"))
	f.mustApply(f.channelRecord("hall", "Hall"))
}

func importPrivacy(t *testing.T, f importFixture) {
	t.Helper()
	open := f.stateRecord("lobby", nostrtest.Tag("public"))
	f.mustApply(open, seatRecord("lobby", "ann", "owner"), seatRecord("lobby", "ben", "member"), banRecord("ben"))
	f.mustApply(f.channelRecord("lobby", "Lobby"), removal(banRecord("ben")))
	f.MustSend("ben", nostr.KindChat, "hall")
	require.Equal(t, policy.NotChannelMember, f.Send("ben", nostr.KindChat, "lobby"), "as after an edit during a ban")

	f.mustReject("stays private here", open)
	open.CreateOnly = true
	f.mustReject("private here but not at the source", open)
	require.Zero(t, f.rows("ingest.channels", "visibility = 'open'"))
	joined := seatRecord("lobby", "owner", "member")
	joined.OpenChannel = true
	f.mustReject("anyone can join it at the source", joined)
	f.mustReject("malformed", seatRecord("lobby", "owner", "king"))
	f.mustReject("malformed", memberRecord("cy", "king"))
	f.mustApply(seatRecord("lobby", "owner", "member"))

	other := f.channelRecord("hall", "Hall")
	other.Channel = "lobby"
	f.mustReject("malformed", other)
	other.Events = [][]byte{nostrtest.Raw(f.event("eve", nostr.KindChannelMetadata, nostrtest.Tag("d", "lobby")))}
	f.mustReject("malformed", other)
}

func importConversations(_ *testing.T, f importFixture) {
	direct := nostrtest.Tag("t", "dm")
	f.mustReject("1 to 9 participants", f.stateRecord("dm", direct))
	f.mustApply(f.stateRecord("dm", direct, storetest.P("ann"), storetest.P("ben")), seatRecord("dm", "ben", "member"))
	f.mustReject("cannot be added", seatRecord("dm", "owner", "member"))
	f.mustReject("already have another DM", f.stateRecord("copy", direct, storetest.P("ann"), storetest.P("ben")))
}

func importRepositories(t *testing.T, f importFixture) {
	t.Helper()
	const repository = importerv1.RecordType_RECORD_TYPE_REPOSITORY
	announce := func(author, name string) *nostr.Event {
		return f.event(author, nostr.KindGitRepository, nostrtest.Tag("d", name), nostrtest.Tag("buzz-channel", "hall"))
	}
	site := announce("ben", "site")
	rival := announce("ann", "site")
	moved := announce("ben", "moved")
	f.mustReject("its event was rejected", newRecord(repository, "site", site))
	f.importEvents(site, rival, moved)
	f.mustReject("malformed", newRecord(repository, "moved", site))
	f.mustApply(newRecord(repository, "site", site), newRecord(repository, "moved", moved))
	f.mustReject("another repository has this name", newRecord(repository, "site", rival))

	f.MustSend("ben", nostr.KindCreateChannel, "ours")
	f.MustSend("ben", nostr.KindGitRepository, "", nostrtest.Tag("d", "moved"), nostrtest.Tag("buzz-channel", "ours"))
	f.mustReject("the repository stays", removal(newRecord(repository, "moved")))
	local := f.MustSend("ben", nostr.KindGitRepository, "",
		nostrtest.Tag("d", "local"), nostrtest.Tag("buzz-channel", "hall"))
	f.mustReject("another repository has this name", newRecord(repository, "local", local))
	f.mustApply(removal(newRecord(repository, "local")))
	require.Zero(t, f.rows("media.repositories", "orphaned_at IS NOT NULL"))
	f.mustApply(removal(newRecord(repository, "site")))
	require.Equal(t, 1, f.rows("media.repositories", "orphaned_at IS NOT NULL"))
}

func importWorkflows(t *testing.T, f importFixture) {
	t.Helper()
	id := uuid.New().String()
	record := func(author string) *importerv1.Record {
		ev := f.event(author, nostr.KindWorkflow, nostrtest.Channel("hall"), nostrtest.Tag("d", id),
			nostrtest.Content("{name: x, trigger: {on: manual}, steps: [{id: a, action: delay, duration: 1}]}"))
		f.importEvents(ev)
		r := newRecord(importerv1.RecordType_RECORD_TYPE_WORKFLOW, id, ev)
		r.Disabled = true
		return r
	}
	f.mustApply(record("ben"))
	f.mustReject("another workflow has this ID", record("ann"))
	require.Equal(t, 1, f.rows("workflow.definitions", "NOT enabled"))
}

func importAgents(t *testing.T, f importFixture) {
	t.Helper()
	owned := func(agent, owner string) *importerv1.Record {
		r := newRecord(importerv1.RecordType_RECORD_TYPE_AGENT, hexKey(agent))
		r.User = storetest.Key(owner)
		return r
	}
	f.MustSend("ben", nostr.KindRevokeAgent, "", storetest.P("leaked"))
	version := f.ACLVersion(f.Community)
	f.mustApply(owned("bot", "ben"))
	require.Greater(t, f.ACLVersion(f.Community), version)
	f.mustReject("another owner here", owned("bot", "ann"))
	f.mustReject("malformed", owned("ann", "ann"))
	f.mustReject("revoked here", owned("leaked", "ben"))
	f.mustReject("owns agents", owned("ben", "ann"))
	f.mustReject("belongs to an agent", owned("nested", "bot"))
}

func importSanctions(t *testing.T, f importFixture) {
	t.Helper()
	timeout := newRecord(importerv1.RecordType_RECORD_TYPE_TIMEOUT, hexKey("ben"))
	timeout.ExpiresAt = time.Now().Add(time.Hour).Unix()
	f.mustApply(timeout)
	require.Equal(t, policy.TimedOut(timeout.GetExpiresAt()), f.Send("ben", nostr.KindChat, "hall"))
	f.mustApply(removal(timeout), banRecord("ben"), removal(banRecord("ben")))
	f.MustSend("ben", nostr.KindChat, "hall")

	f.MustSend("owner", nostr.KindBan, "", storetest.P("ben"))
	f.mustApply(banRecord("ben"), removal(banRecord("ben")))
	require.Equal(t, policy.Banned, f.Send("ben", nostr.KindChat, "hall"), "the source cannot lift a local ban")
}

func importInvites(t *testing.T, f importFixture) {
	t.Helper()
	join := func(name string) policy.Verdict {
		return f.Send(name, nostr.KindRelayJoinRequest, "", nostrtest.Tag("claim", "v2.code"))
	}
	invite := newRecord(importerv1.RecordType_RECORD_TYPE_INVITE, hex.EncodeToString(policy.HashInviteCode("v2.code")))
	invite.User = storetest.Key("ann")
	invite.ExpiresAt = time.Now().Add(time.Hour).Unix()
	invite.MaxUses = 2
	invite.Uses = 3
	f.mustReject("malformed", invite)
	invite.Uses = 0
	f.mustApply(invite)
	require.Equal(t, membership.Welcome, join("cy"))
	for _, uses := range []int32{2, 0} {
		invite.Uses = uses
		f.mustApply(invite)
		require.Equal(t, membership.InviteUsedUp, join("eve"))
	}
	f.mustApply(removal(invite))
	require.Equal(t, membership.InviteInvalid, join("eve"))
}

func importArchive(t *testing.T, f importFixture) {
	t.Helper()
	archived := func(name string) *importerv1.Record {
		return newRecord(importerv1.RecordType_RECORD_TYPE_ARCHIVED_IDENTITY, hexKey(name))
	}
	request := func() string {
		return f.Send("ben", nostr.KindIdentityArchiveRequest, "", nostrtest.Tag("-"), storetest.P("ben")).Message
	}
	f.Exec(`INSERT INTO ingest.archived_identities (community_id, pubkey, imported) VALUES ($1, $2, true)`,
		storetest.Key("author"))
	f.Exec(`INSERT INTO ingest.archived_identities (community_id, pubkey)
SELECT $1, sha256(int4send(n)) FROM generate_series(2, $2) AS n`, keytransfer.MaxArchived)
	f.mustApply(archived("ann"), removal(archived("author")))
	require.Equal(t, 1, f.rows("ingest.archived_identities", "imported"))
	f.mustReject("limit reached", archived("ben"))
	require.Contains(t, request(), "limit reached")
	f.mustApply(removal(archived("ann")))
	require.Empty(t, request())
}

func importRemovals(t *testing.T, f importFixture) {
	t.Helper()
	f.MustSend("ben", nostr.KindCreateChannel, "ours")
	local := f.MustSend("ben", nostr.KindChat, "ours")
	remove := func(author string, k nostr.Kind, h string, target *nostr.Event) *nostr.Event {
		return f.event(author, k, nostrtest.Channel(h), nostrtest.Tag("e", target.ID.String()))
	}
	regretted := f.message("hall", "regretted")
	moderated := f.message("hall", "moderated")
	require.Equal(t, []string{"STORED", "STORED", "STORED", "REJECTED", "STORED", "STORED"}, f.importEvents(
		remove("ben", nostr.KindDeletion, "hall", regretted), remove("ann", nostr.KindDeleteEvent, "hall", moderated),
		remove("ann", nostr.KindDeleteEvent, "hall", local), remove("ann", nostr.KindDeleteEvent, "ours", local),
		regretted, moderated))
	require.Equal(t, []string{"OBSOLETE", "OBSOLETE"}, f.importEvents(regretted, moderated))
	require.Empty(t, f.ChannelEvents("hall", nostr.KindChat))
	require.Equal(t, []*nostr.Event{local}, f.ChannelEvents("ours", nostr.KindChat))
}

func importUntrustedHistory(t *testing.T, f importFixture) {
	t.Helper()
	type request = ingestv1.ImportEventsRequest
	f.mustApply(banRecord("eve"))
	hall := nostrtest.Channel("hall")
	missing := nostrtest.Tag("e", hexKey("missing"))
	trusted := &request{SourceKeys: f.source().GetKeys(), Complete: true, PublicSource: true}
	send := func(req *request, ev *nostr.Event) string {
		req.Community = int64(f.Community)
		req.Final = true
		req.Events = [][]byte{nostrtest.Raw(ev)}
		resp, err := f.history.ImportEvents(t.Context(), req)
		require.NoError(t, err)
		return resp.GetResults()[0].GetOutcome().String() + " " + resp.GetResults()[0].GetReason()
	}
	for want, ev := range map[string]*nostr.Event{
		"not signed by a source key":    f.event("source", nostr.KindSystemMessage, hall, nostrtest.Content("{}")),
		"requires a source key":         f.event("ann", nostr.KindPutUser, hall, storetest.P("ben")),
		"the author is banned":          nostrtest.Event(t, "eve"),
		"not imported from this source": f.message("hall", "planted"),
		"may have been private":         f.event("ben", nostr.KindReaction, missing, nostrtest.Content("+")),
		"OBSOLETE":                      f.event("ann", nostr.KindDeletion, nostrtest.Tag("e", hexKey("private"))),
	} {
		require.Contains(t, send(&request{}, ev), want)
		require.Contains(t, send(trusted, ev), "STORED", want)
	}
	vanish := f.event("cy", nostr.KindVanish, nostrtest.Tag("relay", "ALL_RELAYS"))
	f.Set(`{"forbid_vanishing":true}`)
	require.Contains(t, send(trusted, vanish), "keeps its records")
	f.Set(`{"forbid_vanishing":false}`)
	require.Contains(t, send(trusted, vanish), "STORED")
}

func importLimits(t *testing.T, f importFixture) {
	t.Helper()
	ctx := t.Context()
	ids := slices.Repeat([][]byte{storetest.Key("missing")}, 10_001)
	_, err := f.history.FindEvents(ctx, &ingestv1.FindEventsRequest{Community: int64(f.Community), Ids: ids[1:]})
	require.NoError(t, err)
	_, err = f.history.FindEvents(ctx, &ingestv1.FindEventsRequest{Ids: ids})
	require.ErrorContains(t, err, "too many events")
	_, err = f.history.ImportEvents(ctx, &ingestv1.ImportEventsRequest{Events: ids})
	require.ErrorContains(t, err, "too many events")
	_, err = f.history.ImportEvents(ctx, &ingestv1.ImportEventsRequest{SourceKeys: ids[:101]})
	require.ErrorContains(t, err, "at most 100 keys")
	_, err = f.state.EraseEvents(ctx, &importerv1.EraseEventsRequest{Source: f.source(), Ids: ids[:501]})
	require.ErrorContains(t, err, "too many items")
	_, err = f.state.EraseEvents(ctx,
		&importerv1.EraseEventsRequest{Source: &importerv1.Source{Name: "source", Keys: ids[:101]}})
	require.ErrorContains(t, err, "1 to 100 keys")

	icon := newRecord(importerv1.RecordType_RECORD_TYPE_ICON, "")
	icon.Text = "https://icons.example/a.png"
	f.mustApply(icon)
	icon.Text += strings.Repeat("g", 1<<20)
	f.mustReject("too large", icon)
}
