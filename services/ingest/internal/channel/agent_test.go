package channel_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestPutUser_OwnerOnlyAddPolicy(t *testing.T) {
	f := storetest.New(t)
	closed := f.NewClosedCommunity()
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	for _, name := range []string{"bob", "carol"} {
		v, _ := f.Execute(f.Command(closed, name, nostr.KindCreateGroup, nostrtest.Tag("h", name),
			nostrtest.Tag("name", name)))
		require.Equal(t, policy.Verdict{}, v)
	}
	add := func(by, agent string) policy.Verdict {
		v, _ := f.Execute(f.Command(closed, by, nostr.KindPutUser, nostrtest.Tag("h", by), storetest.P(agent)))
		return v
	}
	f.MustAccept(f.CandidateIn(closed, "bot", nostrtest.Kind(nostr.KindAgentProfile),
		nostrtest.Content(`{"channel_add_policy":"owner_only"}`)))
	v := add("carol", "bot")
	require.False(t, v.Accepted())
	require.Contains(t, v.Message, "policy:owner_only — only the agent owner ("+nostrtest.PubKey("bob").String()+")")
	require.Equal(t, policy.Verdict{}, add("bob", "bot"))
}

func TestPutUser_HonorsAddPolicy(t *testing.T) {
	h := newHall(t)
	for name, policy := range map[string]string{"anyone": "anyone", "nobody": "nobody", "owned": "owner_only"} {
		h.MustAccept(h.Candidate(name, nostrtest.Kind(nostr.KindAgentProfile),
			nostrtest.Content(`{"channel_add_policy":"`+policy+`"}`)))
	}
	h.must("alice", nostr.KindPutUser, storetest.P("anyone"))
	h.refuse("policy:nobody — this agent has disabled external channel additions", "alice", nostr.KindPutUser,
		storetest.P("nobody"))
	h.refuse("policy:owner_only — this agent has no owner set", "alice", nostr.KindPutUser, storetest.P("owned"))
	h.must("nobody", nostr.KindPutUser, storetest.P("nobody"))
	h.must("alice", nostr.KindPutUser, storetest.P("nobody"), nostrtest.Tag("role", "bot")) // it is there already
	h.must("owned", nostr.KindJoinRequest)
}

func TestAgentOwner_EditsAndDeletesAgentMessages(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("hall")
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	message := f.Chat("bot", "hall", "said by bot")
	f.MustAccept(message)
	edit := func(author, text string) *policy.Candidate {
		return f.Candidate(author, nostrtest.Kind(nostr.KindMessageEdit), nostrtest.Channel("hall"),
			nostrtest.Tag("e", message.Event.ID.String()), nostrtest.Content(text))
	}
	// In one batch: who may is one thing for each of them.
	verdicts, _ := f.Commit(edit("carol", "1"), edit("bob", "2"), edit("mallory", "3"), edit("bot", "4"))
	refused := policy.Verdict{Reason: fault.Invalid, Message: "edit target not found or not editable by you"}
	require.Equal(t, []policy.Verdict{refused, {}, refused, {}}, verdicts)
	own := f.Chat("bob", "hall", "said by bob")
	f.MustAccept(own)
	require.Equal(t, refused, f.Submit(f.Candidate("bot", nostrtest.Kind(nostr.KindMessageEdit),
		nostrtest.Channel("hall"),
		nostrtest.Tag("e", own.Event.ID.String()))), "an agent has no right to what its owner says")

	remove := func(author string) policy.Verdict {
		v, _ := f.Execute(f.Command(f.Community, author, nostr.KindDeleteEvent, nostrtest.Channel("hall"),
			nostrtest.Tag("e", message.Event.ID.String())))
		return v
	}
	require.False(t, remove("carol").Accepted())
	require.Equal(t, policy.Verdict{}, remove("bob"))
	require.Equal(t, policy.Deleted, f.Submit(message), "it does not come back")
}

func TestAgentOwner_ManagesAgentChannels(t *testing.T) {
	f := storetest.New(t)
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	found := func(h string, opts ...nostrtest.Option) {
		v, _ := f.Execute(f.Command(f.Community, "bot", nostr.KindCreateGroup,
			append(opts, nostrtest.Channel(h), nostrtest.Tag("name", h))...))
		require.Equal(t, policy.Verdict{}, v)
	}
	do := func(author string, kind nostr.Kind, h string, opts ...nostrtest.Option) policy.Verdict {
		v, _ := f.Execute(f.Command(f.Community, author, kind, append(opts, nostrtest.Channel(h))...))
		return v
	}
	found("lab")
	found("den", nostrtest.Tag("private"))
	require.False(t, do("carol", nostr.KindEditMetadata, "lab", nostrtest.Tag("name", "mine")).Accepted())
	require.Equal(t, policy.Verdict{}, do("bob", nostr.KindEditMetadata, "lab", nostrtest.Tag("name", "ours")))
	require.Equal(t, policy.NotChannelMember, do("bob", nostr.KindEditMetadata, "den", nostrtest.Tag("name", "ours")),
		"what it is not in it does not see")
	require.False(t, do("carol", nostr.KindDeleteGroup, "lab").Accepted())
	require.Equal(t, policy.Verdict{}, do("bob", nostr.KindDeleteGroup, "lab"))

	f.CreateChannel("hall")
	for _, name := range []string{"bob", "bot", "carol"} {
		require.Equal(t, policy.Verdict{}, do(name, nostr.KindJoinRequest, "hall"))
	}
	require.False(t, do("carol", nostr.KindRemoveUser, "hall", storetest.P("bot")).Accepted())
	require.False(t, do("bot", nostr.KindRemoveUser, "hall", storetest.P("bob")).Accepted())
	require.Equal(t, policy.Verdict{}, do("bob", nostr.KindRemoveUser, "hall", storetest.P("bot")))
	require.Equal(t, policy.Verdict{}, do("bot", nostr.KindJoinRequest, "hall", nostrtest.Tag("n", "again")))
	require.Equal(t, policy.Verdict{}, do("bob", nostr.KindLeaveRequest, "hall"))
	require.False(t, do("bob", nostr.KindRemoveUser, "hall", storetest.P("bot"), nostrtest.Tag("n", "again")).Accepted(),
		"whoever is not in it acts on nobody, not even its own")
}
