package events_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/placement"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/directory"
	"github.com/apiary-relay/apiary/services/ingest/internal/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

var noReactionTarget = policy.Verdict{Reason: fault.Invalid, Message: "reaction target event not found"}

// A reaction without an h tag belongs to the channel of its target: stored there, passed on there,
// under the channel's access version.
func TestReaction_InheritsTargetChannel(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	f.CreateChannel("secret", nostrtest.Tag("private"))
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.channels SET acl_version = CASE h WHEN 'secret' THEN 7 ELSE 1 END`)
	require.NoError(t, err)
	note, message, hidden := f.Candidate("alice", nostrtest.Content("note")), f.Chat("alice", "general", "hello"),
		f.Chat("owner", "secret", "psst")
	f.MustAccept(note, message, hidden)

	for _, c := range []struct {
		name     string
		reaction *policy.Candidate
		h        string
		version  uint64
	}{
		{"of a message", newReaction(f, "bob", "+", storetest.E(message)), "general", 1},
		{"of a hidden message, by a member", newReaction(f, "owner", "+", storetest.E(hidden)), "secret", 7},
		{
			"the last e tag counts, of those that name an event",
			newReaction(f, "bob", "-", storetest.E(note), storetest.E(message), nostrtest.Tag("e", "nonsense"),
				nostrtest.Tag("e")), "general", 1,
		},
		{"of a note", newReaction(f, "bob", "+", storetest.E(note)), "", 0},
		{"by a stranger to the channel", newReaction(f, "bob", "+", storetest.E(hidden)), "", 0},
		{"of what is not here", newReaction(f, "bob", "+", nostrtest.Tag("e", strings.Repeat("ab", 32))), "", 0},
		{"of nothing", newReaction(f, "bob", "x"), "", 0},
	} {
		verdicts, row := f.Commit(c.reaction)
		require.Equal(t, []policy.Verdict{{}}, verdicts, c.name)
		require.Equal(t, c.h, f.StoredIn(c.reaction), c.name)
		sent := storetest.Envelopes(t, row)[placement.Partition(f.Community, c.h, storetest.Partitions)]
		require.Len(t, sent, 1, c.name)
		require.Equal(t, c.h, sent[0].GetHeader().GetChannel(), c.name)
		require.Equal(t, c.version, sent[0].GetHeader().GetChannelAclVersion(), c.name)
		require.Equal(t, string(c.reaction.Raw), string(sent[0].GetRaw()), c.name)
	}
}

// In a channel a reaction needs a target that is there; why there is none is not told.
func TestReaction_RequiresTargetInChannel(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	f.CreateChannel("other")
	f.CreateChannel("secret", nostrtest.Tag("private"))
	second := f.NewCommunity("two.example", directory.AccessOpen)
	present, elsewhere, hidden := f.Chat("alice", "general", "present"), f.Chat("alice", "other", "elsewhere"),
		f.Chat("owner", "secret", "hidden")
	deleted, expired, vanished := f.Chat("alice", "general", "deleted"), f.Chat("alice", "general", "expired"),
		f.Chat("carol", "general", "vanished")
	wrap, note := f.Candidate("alice", nostrtest.Kind(nostr.KindGiftWrap), nostrtest.Channel("general")),
		f.Candidate("alice")
	foreign := f.CandidateIn(second, "alice", nostrtest.Content("foreign"))
	f.MustAccept(present, elsewhere, hidden, deleted, expired, vanished, wrap, note, foreign)
	f.MustAccept(f.Candidate("alice", storetest.Deletion(storetest.E(deleted))...))
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.events SET expires_at = 1 WHERE id = $1`, expired.Event.ID[:])
	require.NoError(t, err)
	_, err = f.Admin.Exec(t.Context(), `INSERT INTO ingest.vanished VALUES ($1, $2, $3, '\x00')`, f.Community,
		vanished.Event.PubKey[:], vanished.Event.CreatedAt)
	require.NoError(t, err)

	f.MustAccept(newReaction(f, "bob", "+", storetest.E(present), nostrtest.Channel("general")))
	for name, target := range map[string]nostrtest.Option{
		"missing":              nostrtest.Tag("e", strings.Repeat("ab", 32)),
		"in another channel":   storetest.E(elsewhere),
		"hidden":               storetest.E(hidden),
		"in no channel":        storetest.E(note),
		"deleted":              storetest.E(deleted),
		"expired":              storetest.E(expired),
		"of a key that left":   storetest.E(vanished),
		"for its parties":      storetest.E(wrap),
		"of another community": storetest.E(foreign),
	} {
		require.Equal(t, noReactionTarget, f.Submit(newReaction(f, "bob", "+", target, nostrtest.Channel("general"))), name)
	}
}

func TestReaction_UniquePerAuthorAndEmoji(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	message, note := f.Chat("alice", "general", "hello"), f.Candidate("alice")
	f.MustAccept(message, note)
	at := nostrtest.CreatedAt
	first := newReaction(f, "bob", "+", storetest.E(message))
	f.MustAccept(first)
	for name, again := range map[string]*policy.Candidate{
		"the same":            newReaction(f, "bob", "+", storetest.E(message), at(1)),
		"empty is a like":     newReaction(f, "bob", "", storetest.E(message), at(2)),
		"with its channel":    newReaction(f, "bob", "+", storetest.E(message), nostrtest.Channel("general")),
		"after another e tag": newReaction(f, "bob", "+", storetest.E(note), storetest.E(message)),
	} {
		require.Equal(t, policy.ReactionExists, f.Submit(again), name)
	}
	others := []*policy.Candidate{
		newReaction(f, "bob", "-", storetest.E(message)), newReaction(f, "carol", "+", storetest.E(message)),
		newReaction(f, "bob", "+", storetest.E(note)),
		newReaction(f, "bob", "a\x00b", storetest.E(message)), // an emoji that Postgres has no text for
		newReaction(f, "bob", "+", nostrtest.Tag("e", strings.Repeat("ab", 32))),
		newReaction(f, "bob", "+", nostrtest.Tag("e", strings.Repeat("ab", 32)), at(1)),
	}
	f.MustAccept(others...)
	require.Equal(t, policy.Duplicate, f.Submit(first))

	// In one batch the one is accepted, and its neighbour is not harmed.
	batch := []*policy.Candidate{
		newReaction(f, "dave", "+", storetest.E(message)), newReaction(f, "dave", "+", storetest.E(message), at(1)),
		f.Candidate("dave"),
	}
	verdicts, _ := f.Commit(batch...)
	require.ElementsMatch(t, []policy.Verdict{{}, policy.ReactionExists}, verdicts[:2])
	require.Equal(t, policy.Verdict{}, verdicts[2])
	require.Equal(t, f.Count(`SELECT count(*) FROM ingest.events`), f.Count(`SELECT count(*) FROM ingest.event_ids`),
		"what was refused left its id")

	// A deletion frees the place; what is refused as deleted does not take it again.
	request := f.Candidate("bob", storetest.Deletion(storetest.E(first))...)
	f.MustAccept(request)
	require.Equal(t, policy.Deleted, f.Submit(first))
	again := newReaction(f, "bob", "", storetest.E(message), at(3))
	f.MustAccept(again)
	require.Equal(t, policy.ReactionExists, f.Submit(newReaction(f, "bob", "+", storetest.E(message), at(4))))
}

// What is stored already is a duplicate, whatever became of its target.
func TestReaction_DuplicateAfterTargetDeleted(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	message := f.Chat("alice", "general", "hello")
	loose, bound := newReaction(f, "bob", "+", storetest.E(message)),
		newReaction(f, "carol", "+", storetest.E(message), nostrtest.Channel("general"))
	f.MustAccept(message, loose, bound, f.Candidate("alice", storetest.Deletion(storetest.E(message))...))
	require.Equal(t, policy.Duplicate, f.Submit(loose))
	require.Equal(t, policy.Duplicate, f.Submit(bound))
}

func TestReaction_UniqueUnderConcurrency(t *testing.T) {
	const rounds, keys = 40, 10
	f := storetest.New(t)
	f.CreateChannel("general")
	message := f.Chat("alice", "general", "hello")
	f.MustAccept(message)
	stores := []*storetest.Fixture{f.Replica(), f.Replica()}
	accepted := make([][]int, len(stores))
	var group errgroup.Group
	for i, s := range stores {
		accepted[i] = make([]int, keys)
		group.Go(func() error {
			for round := range rounds {
				batch := make([]*policy.Candidate, keys)
				for k := range batch {
					author := (k*(i*2-1) + keys) % keys // the replicas go through them in opposite order
					batch[k] = newReaction(f, strconv.Itoa(author), "+", storetest.E(message), nostrtest.CreatedAt(int64(round*2+i)))
				}
				result, err := s.Events.Commit(t.Context(), batch)
				if err != nil {
					return err
				}
				for k, v := range result.Verdicts {
					if v.Accepted() {
						accepted[i][(k*(i*2-1)+keys)%keys]++
					}
				}
			}
			return nil
		})
	}
	require.NoError(t, group.Wait())
	for k := range keys {
		require.Equal(t, 1, accepted[0][k]+accepted[1][k], "author %d", k)
	}
	require.Equal(t, keys, f.Count(`SELECT count(*) FROM ingest.reactions`))
	require.Equal(t, keys+2, f.Count(`SELECT count(*) FROM ingest.events`))
	require.Equal(t, keys+2, f.Count(`SELECT count(*) FROM ingest.event_ids`))
}

// TestReactionHoldsTheChannel: whoever changes a channel's access waits for reactions that belong
// there, and they for whoever changes it, although the channel is known only by the target.
func TestReaction_LocksInheritedChannel(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	message := f.Chat("alice", "general", "hello")
	f.MustAccept(message)
	release := f.HoldLock(txn.ChannelLock(message.ChannelKey()), true)
	verdict := make(chan policy.Verdict, 1)
	go func() {
		defer close(verdict)
		if result, err := f.Events.Commit(t.Context(),
			[]*policy.Candidate{newReaction(f, "bob", "+", storetest.E(message))}); err == nil {
			verdict <- result.Verdicts[0]
		}
	}()
	f.AwaitWaiters("advisory", 1)
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.channels SET archived_at = now()`)
	require.NoError(t, err)
	release()
	require.Equal(t, policy.Verdict{Reason: fault.Invalid, Message: "channel is archived"}, <-verdict)
}

// What is in a channel that was deleted is there for nobody, although it is removed later.
func TestReaction_IgnoresTargetInDeletedChannel(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	message := f.Chat("alice", "general", "hello")
	f.MustAccept(message)
	_, err := f.Admin.Exec(t.Context(), `DELETE FROM ingest.channels`)
	require.NoError(t, err)
	for i := range 2 {
		loose := newReaction(f, "bob", "+", storetest.E(message), nostrtest.CreatedAt(int64(i)))
		f.MustAccept(loose)
		require.Empty(t, f.StoredIn(loose))
	}
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.reactions`))
}

// A reaction that follows its target into a channel brings the channel's rules along for nobody
// else in the batch.
func TestReaction_KeepsChannelRulesForBatch(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	message := f.Chat("alice", "general", "hello")
	f.MustAccept(message)
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.channels SET previous_required = true`)
	require.NoError(t, err)
	alone, _ := f.Commit(f.Chat("carol", "general", "refers to nothing"))
	require.False(t, alone[0].Accepted())
	verdicts, _ := f.Commit(newReaction(f, "bob", "+", storetest.E(message)),
		f.Chat("carol", "general", "refers to nothing"))
	require.Equal(t, []policy.Verdict{{}, alone[0]}, verdicts)
}

// Postgres makes the same keys of channels as channelLock.
func TestLockWithTargets_MatchesChannelLock(t *testing.T) {
	f := storetest.New(t)
	var communities []int64
	var ids [][]byte
	var want []int64
	for _, h := range []string{"a", "A-_9", strings.Repeat("x", 64)} {
		f.CreateChannel(h)
		message := f.Chat("alice", h, "hello")
		f.MustAccept(message)
		communities, ids, want = append(communities, f.Community), append(ids, message.Event.ID[:]),
			append(want, txn.ChannelLock(message.ChannelKey()))
	}
	own := txn.CommunityLock(f.Community)
	rows, err := f.Admin.Query(t.Context(), events.SQLLockWithTargets, []int64{own}, []bool{true}, communities, ids)
	require.NoError(t, err)
	var got []int64
	var key int64
	_, err = pgx.ForEachRow(rows, []any{&key, nil}, func() error {
		got = append(got, key)
		return nil
	})
	require.NoError(t, err)
	slices.Sort(want)
	require.Equal(t, append([]int64{own}, want...), got, "in ascending order")
}
