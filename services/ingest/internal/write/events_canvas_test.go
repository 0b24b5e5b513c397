package write_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestCanvas_AcceptsOneEditOfEachRevision(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	start := time.Now().Unix() - 60
	edit := func(author, base string, second int64) *policy.ValidatedEvent {
		return f.ValidatedEvent(author, nostrtest.Kind(nostr.KindCanvas), nostrtest.Channel("general"),
			nostrtest.Tag(nostr.RevisionTag, base), func(ev *nostr.Event) { ev.CreatedAt = start + second })
	}
	first := edit("alice", nostr.NoRevision, 1)
	verdicts, _ := f.Commit(first, edit("bob", nostr.NoRevision, 2))
	require.True(t, verdicts[0].Accepted())
	require.Equal(t, errcode.StaleVersion, verdicts[1].Code, "in the same batch")
	require.Equal(t, errcode.StaleVersion, f.Submit(edit("bob", storetest.HexID(first), 0)).Code, "it would sort earlier")
	f.MustAccept(edit("bob", storetest.HexID(first), 3))
	require.Equal(t, errcode.StaleVersion, f.Submit(edit("alice", storetest.HexID(first), 4)).Code)
	require.Equal(t, policy.Duplicate, f.Submit(first), "a retry is not a conflict")
}

func TestEmojiSet_AcceptsOneChangeOfEachRevision(t *testing.T) {
	f := storetest.New(t)
	start := time.Now().Unix() - 60
	change := func(base string, second int64) *policy.ValidatedEvent {
		return f.ValidatedEvent("alice", nostrtest.Kind(nostr.KindEmojiSet), nostrtest.Tag("d", "set"),
			nostrtest.Tag(nostr.RevisionTag, base), func(ev *nostr.Event) { ev.CreatedAt = start + second })
	}
	first := change(nostr.NoRevision, 1)
	require.Equal(t, errcode.StaleVersion, f.Submit(change(storetest.HexID(first), 2)).Code, "there is no set yet")
	f.MustAccept(first)
	require.Equal(t, errcode.StaleVersion, f.Submit(change(nostr.NoRevision, 3)).Code)
	f.MustAccept(change(storetest.HexID(first), 4))
	require.Equal(t, errcode.StaleVersion, f.Submit(change(storetest.HexID(first), 5)).Code)
}
