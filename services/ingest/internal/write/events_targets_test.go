package write_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestReference_RequiresTargetInChannel(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("general")
	f.CreateChannel("other")
	f.CreateChannel("secret", nostrtest.Tag("private"))
	in := func(kind nostr.Kind, author, h, content string) *policy.ValidatedEvent {
		return f.ValidatedEvent(author, nostrtest.Kind(kind), nostrtest.Channel(h), nostrtest.Content(content))
	}
	mine, bobs := in(nostr.KindChat, "alice", "general", "mine"), in(nostr.KindStreamMessageV2, "bob", "general", "hers")
	post, comment := in(nostr.KindForumPost, "bob", "general", "post"),
		in(nostr.KindForumComment, "bob", "general", "comment")
	canvas := in(nostr.KindCanvas, "alice", "general", "canvas")
	elsewhere, hidden, deleted := in(nostr.KindChat, "alice", "other", "x"), in(nostr.KindChat, "owner", "secret", "x"),
		in(nostr.KindChat, "alice", "general", "deleted")
	f.MustAccept(mine, bobs, post, comment, canvas, elsewhere, hidden, deleted,
		f.ValidatedEvent("alice", storetest.Deletion(storetest.E(deleted))...))
	missing := nostrtest.Tag("e", strings.Repeat("ab", 32))
	rejected := func(msg string) policy.Verdict { return policy.Verdict{Reason: fault.Invalid, Message: msg} }
	notEditable := rejected("edit target not found or not editable by you").WithCode(errcode.TargetEventNotFound)
	noVote := rejected("vote target event not found").WithCode(errcode.TargetEventNotFound)
	noTarget := rejected("target event not found").WithCode(errcode.TargetEventNotFound)
	for _, c := range []struct {
		name   string
		kind   nostr.Kind
		h      string
		target nostrtest.Option
		want   policy.Verdict
	}{
		{"edit", nostr.KindMessageEdit, "general", storetest.E(mine), policy.Verdict{}},
		{"edit of another user's message", nostr.KindMessageEdit, "general", storetest.E(bobs), notEditable},
		{"edit of a non-message", nostr.KindMessageEdit, "general", storetest.E(canvas), notEditable},
		{"edit of a missing event", nostr.KindMessageEdit, "general", missing, notEditable},
		{"edit of a deleted event", nostr.KindMessageEdit, "general", storetest.E(deleted), notEditable},
		{"edit of a hidden event", nostr.KindMessageEdit, "general", storetest.E(hidden), notEditable},
		{"edit of own message in another channel", nostr.KindMessageEdit, "general", storetest.E(elsewhere), notEditable},
		{"edit in a hidden channel", nostr.KindMessageEdit, "secret", storetest.E(hidden), notEditable},
		{"edit in a missing channel", nostr.KindMessageEdit, "nowhere", storetest.E(mine), notEditable},
		{"vote", nostr.KindForumVote, "general", storetest.E(post), policy.Verdict{}},
		{"vote for a comment", nostr.KindForumVote, "general", storetest.E(comment), policy.Verdict{}},
		{
			"vote for a message", nostr.KindForumVote, "general", storetest.E(mine),
			rejected("vote target must be a forum post or comment"),
		},
		{"vote for a missing event", nostr.KindForumVote, "general", missing, noVote},
		{"vote for a hidden event", nostr.KindForumVote, "general", storetest.E(hidden), noVote},
		{"pin", nostr.KindMessagePin, "general", storetest.E(bobs), policy.Verdict{}},
		{"pin of a hidden event", nostr.KindMessagePin, "general", storetest.E(hidden), noTarget},
		{"bookmark", nostr.KindMessageBookmark, "general", storetest.E(bobs), policy.Verdict{}},
		{"bookmark of a missing event", nostr.KindMessageBookmark, "general", missing, noTarget},
		{"reminder", nostr.KindMessageReminder, "general", storetest.E(bobs), policy.Verdict{}},
		{"reminder for an event in another channel", nostr.KindMessageReminder, "general", storetest.E(elsewhere), noTarget},
	} {
		require.Equal(t, c.want,
			f.Submit(f.ValidatedEvent("alice", nostrtest.Kind(c.kind), nostrtest.Channel(c.h), c.target)),
			c.name)
	}
}
