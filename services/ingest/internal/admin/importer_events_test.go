package admin_test

import (
	"context"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// importEvents returns each event's outcome, such as "STORED".
func (f importFixture) importEvents(events ...*nostr.Event) (outcomes []string) {
	f.T.Helper()
	req := &ingestv1.ImportEventsRequest{Community: int64(f.Community), SourceKeys: f.source().GetKeys(), Complete: true}
	for _, ev := range events {
		req.Events = append(req.Events, nostrtest.Raw(ev))
	}
	resp, err := f.history.ImportEvents(f.T.Context(), req)
	require.NoError(f.T, err)
	for _, result := range resp.GetResults() {
		outcomes = append(outcomes, strings.TrimPrefix(result.GetOutcome().String(), "IMPORT_OUTCOME_"))
	}
	return outcomes
}

func (f importFixture) decode(raw []byte) *nostr.Event {
	f.T.Helper()
	ev, err := wire.DecodeEvent(raw, wire.DefaultLimits())
	require.NoError(f.T, err)
	return ev
}

func (f importFixture) exportEvents() (list []*nostr.Event) {
	f.T.Helper()
	req := &ingestv1.ExportEventsRequest{Community: int64(f.Community), Until: math.MaxInt64}
	for {
		resp, err := f.history.ExportEvents(f.T.Context(), req)
		require.NoError(f.T, err)
		if len(resp.GetEvents()) == 0 {
			return list
		}
		for _, e := range resp.GetEvents() {
			list = append(list, f.decode(e.GetRaw()))
			req.Since = e.GetCreatedAt()
			req.AfterId = e.GetId()
		}
	}
}

// stateStream collects the responses of ExportState.
type stateStream struct {
	grpc.ServerStream
	f      importFixture
	events map[nostr.Kind]*nostr.Event
}

func (s stateStream) Context() context.Context { return s.f.T.Context() }

func (s stateStream) Send(resp *ingestv1.ExportStateResponse) error {
	ev := s.f.decode(resp.GetRaw())
	s.events[ev.Kind] = ev
	return ev.Verify()
}

// exportState returns the state of a community that has one channel.
func (f importFixture) exportState() map[nostr.Kind]*nostr.Event {
	f.T.Helper()
	stream := stateStream{f: f, events: map[nostr.Kind]*nostr.Event{}}
	require.NoError(f.T, f.history.ExportState(&ingestv1.ExportStateRequest{Community: int64(f.Community)}, stream))
	return stream.events
}

func (f importFixture) message(h, text string, opts ...nostrtest.Option) *nostr.Event {
	return f.Chat("ben", h, text, opts...).Event
}

func TestImportEvents_IsIdempotentInAnyOrder(t *testing.T) {
	t.Parallel()
	f := newImportFixture(t)
	f.mustApply(f.hall()...)
	root := f.message("hall", "question")
	reply := f.message("hall", "answer", nostrtest.Tag("e", root.ID.String(), "", "reply"))
	require.Equal(t, []string{"DEFERRED"}, f.importEvents(reply))
	require.Equal(t, []string{"STORED", "STORED"}, f.importEvents(reply, root))
	length := f.LogLength()
	require.Equal(t, []string{"DUPLICATE", "DUPLICATE"}, f.importEvents(reply, root))
	require.Equal(t, length, f.LogLength())
	require.Equal(t, []*nostr.Event{root, reply}, f.ChannelEvents("hall", nostr.KindChat))
}

func TestImportEvents_PutsACommentWithItsArticle(t *testing.T) {
	t.Parallel()
	f := newImportFixture(t)
	f.mustApply(f.hall()...)
	article := nostrtest.Event(t, "ben", nostrtest.Kind(nostr.KindArticle), nostrtest.Channel("hall"))
	comment := nostrtest.Event(t, "eve", nostrtest.Kind(nostr.KindComment),
		nostrtest.Tag("A", "30023:"+article.PubKey.String()+":"))
	require.Equal(t, []string{"DEFERRED", "STORED"}, f.importEvents(comment, article))
	require.Equal(t, []string{"STORED"}, f.importEvents(comment))
	require.Equal(t, []*nostr.Event{comment}, f.ChannelEvents("hall", nostr.KindComment))

	require.Contains(t, f.exportEvents(), comment)
	f.Exec(`UPDATE ingest.events SET channel_id = NULL, audience = '{}' WHERE community_id = $1 AND id = $2`,
		comment.ID[:])
	require.NotContains(t, f.exportEvents(), comment, "another relay would publish it")
}

func TestImportEvents_NeverRestoresWhatWasDeletedHere(t *testing.T) {
	t.Parallel()
	f := newImportFixture(t)
	f.mustApply(f.hall()...)
	regretted := f.message("hall", "regretted")
	moderated := f.message("hall", "moderated")
	require.Equal(t, []string{"STORED", "STORED"}, f.importEvents(regretted, moderated))
	f.MustSend("ben", nostr.KindDeletion, "hall", nostrtest.Tag("e", regretted.ID.String()))
	f.MustSend("ann", nostr.KindDeleteEvent, "hall", nostrtest.Tag("e", moderated.ID.String()))
	require.Equal(t, []string{"OBSOLETE", "OBSOLETE"}, f.importEvents(regretted, moderated))
	require.Empty(t, f.ChannelEvents("hall", nostr.KindChat))
}

func TestImportEvents_LeavesLocalChannelsAlone(t *testing.T) {
	t.Parallel()
	f := newImportFixture(t)
	f.mustApply(f.hall()...)
	f.MustSend("ben", nostr.KindCreateChannel, "ours", nostrtest.Tag("name", "Ours"))
	local := f.MustSend("ben", nostr.KindChat, "ours")
	imported := f.message("hall", "history")
	require.Equal(t, []string{"STORED", "REJECTED"}, f.importEvents(imported, f.message("ours", "planted")))

	resp, err := f.state.EraseEvents(t.Context(),
		&importerv1.EraseEventsRequest{Source: f.source(), Ids: [][]byte{local.ID[:], imported.ID[:]}})
	require.NoError(t, err)
	require.EqualValues(t, 1, resp.GetErased())
	require.Empty(t, f.ChannelEvents("hall", nostr.KindChat))
	require.Equal(t, []*nostr.Event{local}, f.ChannelEvents("ours", nostr.KindChat))
}

func TestExport_SurvivesImport(t *testing.T) {
	t.Parallel()
	target := newImportFixture(t)
	source := serveImports(t, target.Replica(), "source")
	source.PutMember(source.Community, "ben", access.RoleMember)
	source.MustSend("owner", nostr.KindCreateChannel, "hall", nostrtest.Tag("name", "Hall"), nostrtest.Tag("private"))
	source.MustSend("owner", nostr.KindPutUser, "hall", storetest.P("ben"), nostrtest.Tag("role", "admin"))
	source.MustSend("owner", nostr.KindBan, "", storetest.P("eve"))
	root := source.MustSend("ben", nostr.KindChat, "hall", nostrtest.Content("question"))
	reply := source.MustSend("owner", nostr.KindChat, "hall", nostrtest.Tag("e", root.ID.String(), "", "reply"))
	state := source.exportState()
	history := source.exportEvents()
	require.Subset(t, history, []*nostr.Event{root, reply})

	hall := target.channelRecord("hall", "Hall")
	hall.Events = [][]byte{nostrtest.Raw(state[nostr.KindChannelMetadata]), nostrtest.Raw(state[nostr.KindChannelMembers])}
	target.mustApply(memberRecord("ben", "member"), banRecord("eve"), hall)
	require.Equal(t, slices.Repeat([]string{"STORED"}, len(history)), target.importEvents(history...))

	// The target has announced its two members itself.
	isOwn := func(ev *nostr.Event) bool { return ev.PubKey == nostrtest.PubKey("relay") }
	exported := target.exportEvents()
	require.Len(t, exported, len(history)+2)
	require.Equal(t, history, slices.DeleteFunc(exported, isOwn))
	copied := target.exportState()
	require.Len(t, copied, len(state))
	for k, ev := range state {
		require.ElementsMatch(t, ev.Tags, copied[k].Tags, "kind %d", k)
	}
}

func TestImport_RejectsWhatADeletedChannelWouldSwallow(t *testing.T) {
	t.Parallel()
	f := newImportFixture(t)
	f.mustApply(f.hall()...)
	old := f.message("hall", "old")
	f.importEvents(old)
	f.MustSend("ann", nostr.KindDeleteChannel, "hall")
	require.Equal(t, []string{"REJECTED", "REJECTED"}, f.importEvents(old, f.message("hall", "new")))
	require.NotContains(t, f.exportEvents(), old)
	require.NotContains(t, f.exportState(), nostr.KindChannelMetadata)

	f.EmptyTrash()
	require.Equal(t, []string{"REJECTED"}, f.importEvents(old), "the sweep would erase it")
}

// Every lease has ended in a copy that was restored beside its original.
func TestExport_KeepsChannelMembersWhoMustSignIn(t *testing.T) {
	t.Parallel()
	f := newImportFixture(t)
	f.mustApply(f.hall()...)
	f.Exec(`INSERT INTO ingest.leases (community_id, pubkey) VALUES ($1, $2)`, storetest.Key("ben"))
	state := f.exportState()
	require.Contains(t, string(nostrtest.Raw(state[nostr.KindChannelMembers])), hexKey("ben"))
	require.NotContains(t, string(nostrtest.Raw(state[nostr.KindRelayMembers])), hexKey("ben"))
}

func TestImportEvents_RejectsForgeries(t *testing.T) {
	t.Parallel()
	f := newImportFixture(t)
	f.mustApply(f.hall()...)
	genuine := f.message("hall", "hello")
	signature := *genuine
	signature.Sig[63] ^= 1
	content := *genuine
	content.Content = "goodbye"
	require.Equal(t, []string{"REJECTED", "REJECTED"}, f.importEvents(&signature, &content))
	require.Equal(t, []string{"STORED"}, f.importEvents(genuine))
}
