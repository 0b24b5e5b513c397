package write_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

var noReactionTarget = policy.Invalid("reaction target event not found").WithCode(errcode.TargetEventNotFound)

func TestReaction_InheritsTargetChannel(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	f.CreateChannel("secret", nostrtest.Tag("private"))
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.channels SET acl_version = CASE h WHEN 'secret' THEN 7 ELSE 1 END`)
	require.NoError(t, err)
	note, message, hidden := f.ValidatedEvent("alice", nostrtest.Content("note")), f.Chat("alice", "general", "hello"),
		f.Chat("owner", "secret", "psst")
	f.MustAccept(note, message, hidden)

	for _, c := range []struct {
		name     string
		reaction *policy.ValidatedEvent
		h        string
		version  uint64
	}{
		{"channel message", newReaction(f, "bob", "+", storetest.E(message)), "general", 1},
		{"private message, member", newReaction(f, "owner", "+", storetest.E(hidden)), "secret", 7},
		{
			"last valid e tag wins",
			newReaction(f, "bob", "-", storetest.E(note), storetest.E(message), nostrtest.Tag("e", "nonsense"),
				nostrtest.Tag("e")), "general", 1,
		},
		{"global note", newReaction(f, "bob", "+", storetest.E(note)), "", 0},
		{"private message, non-member", newReaction(f, "bob", "+", storetest.E(hidden)), "", 0},
		{"missing target", newReaction(f, "bob", "+", nostrtest.Tag("e", strings.Repeat("ab", 32))), "", 0},
		{"no target", newReaction(f, "bob", "x"), "", 0},
	} {
		verdicts, row := f.Commit(c.reaction)
		require.Equal(t, []policy.Verdict{{}}, verdicts, c.name)
		require.Equal(t, c.h, f.StoredIn(c.reaction), c.name)
		sent := storetest.Envelopes(row)
		require.Len(t, sent, 1, c.name)
		require.Equal(t, c.h, sent[0].GetHeader().GetChannel(), c.name)
		require.Equal(t, c.version, sent[0].GetHeader().GetChannelAclVersion(), c.name)
		require.Equal(t, string(c.reaction.Raw), string(sent[0].GetRaw()), c.name)
	}
}

func TestReaction_RequiresTargetInChannel(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	f.CreateChannel("other")
	f.CreateChannel("secret", nostrtest.Tag("private"))
	second := f.NewCommunity("two.example", api.AccessOpen)
	present, elsewhere, hidden := f.Chat("alice", "general", "present"), f.Chat("alice", "other", "elsewhere"),
		f.Chat("owner", "secret", "hidden")
	deleted, expired, vanished := f.Chat("alice", "general", "deleted"), f.Chat("alice", "general", "expired"),
		f.Chat("carol", "general", "vanished")
	wrap, note := f.ValidatedEvent("alice", nostrtest.Kind(nostr.KindGiftWrap), nostrtest.Channel("general")),
		f.ValidatedEvent("alice")
	foreign := f.ValidatedEventIn(second, "alice", nostrtest.Content("foreign"))
	f.MustAccept(present, elsewhere, hidden, deleted, expired, vanished, wrap, note, foreign)
	f.MustAccept(f.ValidatedEvent("alice", storetest.Deletion(storetest.E(deleted))...))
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
		"global":               storetest.E(note),
		"deleted":              storetest.E(deleted),
		"expired":              storetest.E(expired),
		"vanished author":      storetest.E(vanished),
		"restricted readers":   storetest.E(wrap),
		"in another community": storetest.E(foreign),
	} {
		require.Equal(t, noReactionTarget, f.Submit(newReaction(f, "bob", "+", target, nostrtest.Channel("general"))), name)
	}
}

func TestReaction_UniquePerAuthorAndEmoji(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	message, note := f.Chat("alice", "general", "hello"), f.ValidatedEvent("alice")
	f.MustAccept(message, note)
	at := nostrtest.CreatedAt
	first := newReaction(f, "bob", "+", storetest.E(message))
	f.MustAccept(first)
	for name, again := range map[string]*policy.ValidatedEvent{
		"same emoji":            newReaction(f, "bob", "+", storetest.E(message), at(1)),
		"empty content means +": newReaction(f, "bob", "", storetest.E(message), at(2)),
		"with h tag":            newReaction(f, "bob", "+", storetest.E(message), nostrtest.Channel("general")),
		"after another e tag":   newReaction(f, "bob", "+", storetest.E(note), storetest.E(message)),
	} {
		require.Equal(t, policy.ReactionExists, f.Submit(again), name)
	}
	others := []*policy.ValidatedEvent{
		newReaction(f, "bob", "-", storetest.E(message)), newReaction(f, "carol", "+", storetest.E(message)),
		newReaction(f, "bob", "+", storetest.E(note)),
		newReaction(f, "bob", "a\x00b", storetest.E(message)), // not valid as Postgres text
		newReaction(f, "bob", "+", nostrtest.Tag("e", strings.Repeat("ab", 32))),
		newReaction(f, "bob", "+", nostrtest.Tag("e", strings.Repeat("ab", 32)), at(1)),
	}
	f.MustAccept(others...)
	require.Equal(t, policy.Duplicate, f.Submit(first))

	// Of two equal reactions in one batch, exactly one is accepted. Other events are unaffected.
	batch := []*policy.ValidatedEvent{
		newReaction(f, "dave", "+", storetest.E(message)), newReaction(f, "dave", "+", storetest.E(message), at(1)),
		f.ValidatedEvent("dave"),
	}
	verdicts, _ := f.Commit(batch...)
	require.ElementsMatch(t, []policy.Verdict{{}, policy.ReactionExists}, verdicts[:2])
	require.Equal(t, policy.Verdict{}, verdicts[2])
	// After a deletion the user can react again, but only with a new event.
	request := f.ValidatedEvent("bob", storetest.Deletion(storetest.E(first))...)
	f.MustAccept(request)
	require.Equal(t, policy.Deleted, f.Submit(first))
	again := newReaction(f, "bob", "", storetest.E(message), at(3))
	f.MustAccept(again)
	require.Equal(t, policy.ReactionExists, f.Submit(newReaction(f, "bob", "+", storetest.E(message), at(4))))
}

func TestReaction_DuplicateAfterTargetDeleted(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	message := f.Chat("alice", "general", "hello")
	untagged, tagged := newReaction(f, "bob", "+", storetest.E(message)),
		newReaction(f, "carol", "+", storetest.E(message), nostrtest.Channel("general"))
	f.MustAccept(message, untagged, tagged, f.ValidatedEvent("alice", storetest.Deletion(storetest.E(message))...))
	require.Equal(t, policy.Duplicate, f.Submit(untagged))
	require.Equal(t, policy.Duplicate, f.Submit(tagged))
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
				batch := make([]*policy.ValidatedEvent, keys)
				for k := range batch {
					author := (k*(i*2-1) + keys) % keys // the replicas use opposite orders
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
}

func TestReaction_ReadsInheritedChannelUnderLock(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	message := f.Chat("alice", "general", "hello")
	f.MustAccept(message)
	release := f.HoldLock(f.Community)
	verdict := make(chan policy.Verdict, 1)
	go func() {
		defer close(verdict)
		if result, err := f.Events.Commit(t.Context(),
			[]*policy.ValidatedEvent{newReaction(f, "bob", "+", storetest.E(message))}); err == nil {
			verdict <- result.Verdicts[0]
		}
	}()
	f.AwaitWaiters(1)
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.channels SET archived_at = now()`)
	require.NoError(t, err)
	release()
	require.Equal(t, policy.Invalid("channel is archived").WithCode(errcode.ChannelArchived), <-verdict)
}

func TestReaction_IgnoresTargetInDeletedChannel(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	message := f.Chat("alice", "general", "hello")
	f.MustAccept(message)
	_, err := f.Admin.Exec(t.Context(), `DELETE FROM ingest.channels`)
	require.NoError(t, err)
	for i := range 2 {
		untagged := newReaction(f, "bob", "+", storetest.E(message), nostrtest.CreatedAt(int64(i)))
		f.MustAccept(untagged)
		require.Empty(t, f.StoredIn(untagged))
	}
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.reactions`))
}

// Loading a reaction's inherited channel must not overwrite the settings that other events in the
// batch rely on.
func TestReaction_KeepsChannelRulesForBatch(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	message := f.Chat("alice", "general", "hello")
	f.MustAccept(message)
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.channels SET previous_required = true`)
	require.NoError(t, err)
	alone, _ := f.Commit(f.Chat("carol", "general", "no previous tag"))
	require.False(t, alone[0].Accepted())
	verdicts, _ := f.Commit(newReaction(f, "bob", "+", storetest.E(message)),
		f.Chat("carol", "general", "no previous tag"))
	require.Equal(t, []policy.Verdict{{}, alone[0]}, verdicts)
}
