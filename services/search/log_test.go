package search

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// addEntry appends a reminder, summary or notice to a community's log.
func addEntry(t *testing.T, db *fixture.DB, community tenant.ID, entryType string, e *nostr.Event) {
	t.Helper()
	h, _ := e.Channel()
	db.Exec(t, `
WITH head AS (UPDATE commitlog.heads SET seq = seq + 1 WHERE community_id = $1 RETURNING seq)
INSERT INTO commitlog.entries (community_id, seq, committed_at, created_at, channel_id, due_at, kind,
    type, id, pubkey, body)
SELECT $1, seq, now(), $2, (SELECT id FROM ingest.channels WHERE community_id = $1 AND h = $3),
    CASE $5 WHEN 'reminder' THEN 77 END, $4, $5, $6, $7, CASE WHEN $5 <> 'reminder' THEN $8::bytea END
FROM head`, community, e.CreatedAt, h, int32(e.Kind), entryType, e.ID[:], e.PubKey[:], commitlog.Pack(nostrtest.Raw(e)))
}

func TestReadLog(t *testing.T) {
	s, db := newService(t, testConfig())
	read := func(t *testing.T, community tenant.ID, after *commonv1.Position) (*searchv1.ReadLogResponse, []string) {
		t.Helper()
		resp, err := s.ReadLog(t.Context(), &searchv1.ReadLogRequest{Community: int64(community), After: after})
		require.NoError(t, err)
		raws := []string{}
		for _, e := range resp.GetBatch().GetEnvelopes() {
			raws = append(raws, string(e.GetRaw()))
		}
		return resp, raws
	}
	message := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindChat), nostrtest.Channel("team"))

	t.Run("has the notices of changed histories", func(t *testing.T) {
		community := db.Community(t, "closed")
		db.Channel(t, community, "team", "private")
		notice := nostrtest.Event(t, "relay", nostrtest.Kind(nostr.KindHistoryChanged), nostrtest.Channel("team"))
		addEntry(t, db, community, "notice", notice)
		resp, raws := read(t, community, nil)
		require.Equal(t, rawJSON(notice), raws)
		require.Equal(t, "team", resp.GetBatch().GetEnvelopes()[0].GetHeader().GetChannel())
	})

	t.Run("headers agree with access checks and heads", func(t *testing.T) {
		community := db.Community(t, "closed")
		db.Channel(t, community, "team", "private")
		db.Insert(t, community, message)
		resp, _ := read(t, community, nil)
		check, err := s.CheckAccess(t.Context(), &searchv1.CheckAccessRequest{Community: int64(community), Channel: "team"})
		require.NoError(t, err)
		h := resp.GetBatch().GetEnvelopes()[0].GetHeader()
		require.Equal(t, message.ID[:], h.GetId())
		require.Equal(t, "team", h.GetChannel())
		require.NotZero(t, h.GetChannelId())
		require.Equal(t, check.GetChannelId(), h.GetChannelId())
		require.Equal(t, check.GetChannelAclVersion(), h.GetChannelAclVersion())
		require.Equal(t, check.GetCommunityAclVersion(), h.GetCommunityAclVersion())
		require.Equal(t, check.GetEpoch(), h.GetEpoch())
		heads, err := s.ReadHeads(t.Context(), &searchv1.ReadHeadsRequest{Communities: []int64{int64(community), 999}})
		require.NoError(t, err)
		require.Len(t, heads.GetHeads(), 1)
		require.Equal(t, commitlog.PositionOf(resp.GetBatch().GetUpto()),
			commitlog.PositionOf(heads.GetHeads()[int64(community)]))
	})
	t.Run("headers have the time of the commit and of the read", func(t *testing.T) {
		community := db.Community(t, "open")
		reminder := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindReminder), nostrtest.Tag("d", "x"))
		db.Insert(t, community, reminder)
		addEntry(t, db, community, "reminder", reminder)
		db.Exec(t, `UPDATE ingest.events SET committed_at = to_timestamp(1) WHERE community_id = $1`, community)
		db.Exec(t, `UPDATE commitlog.entries SET committed_at = to_timestamp(2) WHERE community_id = $1`, community)
		resp, raws := read(t, community, nil)
		require.Len(t, raws, 2)
		for i, envelope := range resp.GetBatch().GetEnvelopes() {
			require.EqualValues(t, (i+1)*1_000_000, envelope.GetHeader().GetCommittedAt())
			require.Greater(t, envelope.GetHeader().GetAuthorizedAt(), envelope.GetHeader().GetCommittedAt())
		}
	})
	t.Run("omits what must not be delivered", func(t *testing.T) {
		community := db.Community(t, "open")
		events := nostrtest.Filler(t, "alice", 5)
		vanished := nostrtest.Event(t, "bob")
		db.Insert(t, community, append(events, vanished)...)
		db.Vanish(t, community, vanished.PubKey, vanished.CreatedAt)
		db.Exec(t, `DELETE FROM ingest.events WHERE community_id = $1 AND seq = 1`, community)
		for i, change := range []string{"imported = true", "expires_at = 1", "channel_id = 999"} {
			db.Exec(t, `UPDATE ingest.events SET `+change+` WHERE community_id = $1 AND seq = $2`, community, i+2)
		}
		resp, raws := read(t, community, nil)
		require.Equal(t, rawJSON(events[4]), raws)
		require.EqualValues(t, 6, resp.GetBatch().GetUpto().GetSeq())
		require.False(t, resp.GetMore())
	})
	t.Run("includes entries only while their events exist", func(t *testing.T) {
		community := db.Community(t, "open")
		db.Channel(t, community, "team", "open")
		reminder := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindReminder), nostrtest.Tag("d", "x"))
		summary := nostrtest.Event(t, "relay", nostrtest.Kind(nostr.KindThreadSummary),
			nostrtest.Tag("e", message.ID.String()), nostrtest.Channel("team"))
		db.Insert(t, community, message, reminder)
		addEntry(t, db, community, "summary", summary)
		addEntry(t, db, community, "reminder", reminder)
		resp, raws := read(t, community, nil)
		require.Equal(t, rawJSON(message, reminder, summary, reminder), raws)
		require.EqualValues(t, 77, resp.GetBatch().GetEnvelopes()[3].GetHeader().GetDueAt())
		db.Exec(t, `DELETE FROM ingest.events WHERE community_id = $1`, community)
		_, raws = read(t, community, nil)
		require.Empty(t, raws)
	})
	t.Run("limits the bytes of a page", func(t *testing.T) {
		community := db.Community(t, "open")
		events := nostrtest.Filler(t, "alice", 3, nostrtest.Content(strings.Repeat("x", 400_000)))
		db.Insert(t, community, events...)
		resp, raws := read(t, community, nil)
		require.Len(t, raws, 2)
		require.True(t, resp.GetMore())
		resp, raws = read(t, community, resp.GetBatch().GetUpto())
		require.Equal(t, rawJSON(events[2]), raws)
		require.False(t, resp.GetMore())
	})
	t.Run("continues an earlier epoch unless the position was lost", func(t *testing.T) {
		community := db.Community(t, "open")
		events := nostrtest.Filler(t, "alice", 3)
		db.Insert(t, community, events...)
		lost := &searchv1.ReadLogRequest{Community: int64(community), After: &commonv1.Position{Epoch: 5, Seq: 3}}
		_, err := s.ReadLog(t.Context(), lost)
		require.Equal(t, fault.NotFound, fault.ReasonOf(err), "unknown epoch")
		db.Exec(t, `INSERT INTO commitlog.histories VALUES ($1, 5, 2)`, community)
		_, err = s.ReadLog(t.Context(), lost)
		require.Equal(t, fault.NotFound, fault.ReasonOf(err), "lost position")
		_, raws := read(t, community, &commonv1.Position{Epoch: 5, Seq: 2})
		require.Equal(t, rawJSON(events[2]), raws)
	})
}

// The model test covers the matching and access rules of a resume.
func TestResume(t *testing.T) {
	s, db := newService(t, testConfig())
	resume := func(community tenant.ID, after commitlog.Position) (store.Resumed, error) {
		r := access.Reader{Community: community, Keys: []nostr.PubKey{nostrtest.PubKey("alice")}, Now: testNow}
		return s.resume(t.Context(), r, []*nostr.Filter{{}}, after)
	}
	t.Run("includes due reminders but no imported events", func(t *testing.T) {
		community := db.Community(t, "open")
		reminder := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindReminder), nostrtest.Tag("d", "x"))
		db.Insert(t, community, reminder)
		db.Exec(t, `UPDATE ingest.events SET imported = true WHERE community_id = $1`, community)
		addEntry(t, db, community, "reminder", reminder)
		page, err := resume(community, commitlog.Position{})
		require.NoError(t, err)
		require.Equal(t, [][]byte{nostrtest.Raw(reminder)}, page.Events)
	})
	t.Run("limits the entries scanned", func(t *testing.T) {
		community := db.Community(t, "open")
		db.Exec(t, `UPDATE commitlog.heads SET seq = $2 WHERE community_id = $1`, community, resumeEntries)
		db.Insert(t, community, nostrtest.Event(t, "alice"))
		page, err := resume(community, commitlog.Position{})
		require.NoError(t, err)
		require.Empty(t, page.Events)
		require.True(t, page.More)
		page, err = resume(community, page.Position)
		require.NoError(t, err)
		require.Len(t, page.Events, 1)
		require.False(t, page.More)
	})
	t.Run("rejects an unknown epoch", func(t *testing.T) {
		_, err := resume(db.Community(t, "open"), commitlog.Position{Epoch: 5})
		require.Equal(t, fault.NotFound, fault.ReasonOf(err))
	})
}
