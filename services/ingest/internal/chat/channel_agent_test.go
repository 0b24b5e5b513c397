package chat_test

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

func TestPutUser_OwnerOnlyAddPolicy(t *testing.T) {
	f := storetest.New(t)
	closed := f.NewClosedCommunity()
	require.NoError(t, f.Attest(closed, "bot", "bob", time.Time{}))
	for _, name := range []string{"bob", "carol"} {
		v := f.Submit(f.Command(closed, name, nostr.KindCreateChannel, nostrtest.Tag("h", name), nostrtest.Tag("name", name)))
		require.Equal(t, policy.Verdict{}, v)
	}
	add := func(by, agent string) policy.Verdict {
		return f.Submit(f.Command(closed, by, nostr.KindPutUser, nostrtest.Tag("h", by), storetest.P(agent)))
	}
	f.MustAccept(f.ValidatedEventIn(closed, "bot", nostrtest.Kind(nostr.KindAgentProfile),
		nostrtest.Content(`{"channel_add_policy":"owner_only"}`)))
	v := add("carol", "bot")
	require.False(t, v.Accepted())
	require.Contains(t, v.Message, "policy:owner_only — only the agent owner ("+nostrtest.PubKey("bob").String()+")")
	require.Equal(t, policy.Verdict{}, add("bob", "bot"))
}

func TestPutUser_HonorsAddPolicy(t *testing.T) {
	h := newChannelFixture(t)
	for name, policy := range map[string]string{"anyone": "anyone", "nobody": "nobody", "owned": "owner_only"} {
		h.MustAccept(h.ValidatedEvent(name, nostrtest.Kind(nostr.KindAgentProfile),
			nostrtest.Content(`{"channel_add_policy":"`+policy+`"}`)))
	}
	h.mustSend("alice", nostr.KindPutUser, storetest.P("anyone"))
	h.mustReject("policy:nobody — this agent has disabled external channel additions", "alice", nostr.KindPutUser,
		storetest.P("nobody"))
	h.mustReject("policy:owner_only — this agent has no owner set", "alice", nostr.KindPutUser, storetest.P("owned"))
	h.mustSend("nobody", nostr.KindPutUser, storetest.P("nobody"))
	h.mustSend("alice", nostr.KindPutUser, storetest.P("nobody"), nostrtest.Tag("role", "bot")) // already a member
	h.mustSend("owned", nostr.KindJoinRequest)
}

func TestAgentOwner_EditsAndDeletesAgentMessages(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("hall")
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	message := f.Chat("bot", "hall", "from bot")
	f.MustAccept(message)
	edit := func(author, text string) *policy.ValidatedEvent {
		return f.ValidatedEvent(author, nostrtest.Kind(nostr.KindMessageEdit), nostrtest.Channel("hall"),
			nostrtest.Tag("e", message.Event.ID.String()), nostrtest.Content(text))
	}
	// Edits in one batch are authorized independently.
	verdicts, _ := f.Commit(edit("carol", "1"), edit("bob", "2"), edit("mallory", "3"), edit("bot", "4"))
	rejected := policy.Invalid("edit target not found or not editable by you").WithCode(errcode.TargetEventNotFound)
	require.Equal(t, []policy.Verdict{rejected, {}, rejected, {}}, verdicts)
	own := f.Chat("bob", "hall", "from bob")
	f.MustAccept(own)
	require.Equal(t, rejected, f.Submit(f.ValidatedEvent("bot", nostrtest.Kind(nostr.KindMessageEdit),
		nostrtest.Channel("hall"), nostrtest.Tag("e", own.Event.ID.String()))), "an agent cannot edit its owner's messages")

	remove := func(author string) policy.Verdict {
		return f.Submit(f.Command(f.Community, author, nostr.KindDeleteEvent, nostrtest.Channel("hall"),
			nostrtest.Tag("e", message.Event.ID.String())))
	}
	require.False(t, remove("carol").Accepted())
	require.Equal(t, policy.Verdict{}, remove("bob"))
	require.Equal(t, policy.Deleted, f.Submit(message), "resubmission must be blocked")
}

func TestAgentOwner_ManagesAgentChannels(t *testing.T) {
	f := storetest.New(t)
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	createAsBot := func(h string, opts ...nostrtest.Option) {
		v := f.Submit(f.Command(f.Community, "bot", nostr.KindCreateChannel,
			append(opts, nostrtest.Channel(h), nostrtest.Tag("name", h))...))
		require.Equal(t, policy.Verdict{}, v)
	}
	do := func(author string, kind nostr.Kind, h string, opts ...nostrtest.Option) policy.Verdict {
		return f.Submit(f.Command(f.Community, author, kind, append(opts, nostrtest.Channel(h))...))
	}
	createAsBot("lab")
	createAsBot("den", nostrtest.Tag("private"))
	require.False(t, do("carol", nostr.KindEditMetadata, "lab", nostrtest.Tag("name", "mine")).Accepted())
	require.Equal(t, policy.Verdict{}, do("bob", nostr.KindEditMetadata, "lab", nostrtest.Tag("name", "ours")))
	require.Equal(t, policy.NotChannelMember, do("bob", nostr.KindEditMetadata, "den", nostrtest.Tag("name", "ours")),
		"the agent's private channel is hidden from its owner")
	require.False(t, do("carol", nostr.KindDeleteChannel, "lab").Accepted())
	require.Equal(t, policy.Verdict{}, do("bob", nostr.KindDeleteChannel, "lab"))

	f.CreateChannel("hall")
	for _, name := range []string{"bob", "bot", "carol"} {
		require.Equal(t, policy.Verdict{}, do(name, nostr.KindJoinRequest, "hall"))
	}
	require.False(t, do("carol", nostr.KindRemoveUser, "hall", storetest.P("bot")).Accepted())
	require.False(t, do("bot", nostr.KindRemoveUser, "hall", storetest.P("bob")).Accepted())
	require.Equal(t, policy.Verdict{}, do("bob", nostr.KindRemoveUser, "hall", storetest.P("bot")))
	require.Equal(t, policy.Verdict{}, do("bot", nostr.KindJoinRequest, "hall", nostrtest.Tag("request", "again")))
	require.Equal(t, policy.Verdict{}, do("bob", nostr.KindLeaveRequest, "hall"))
	require.False(t, do("bob", nostr.KindRemoveUser, "hall", storetest.P("bot"),
		nostrtest.Tag("request", "again")).Accepted(),
		"a non-member cannot remove even their own agent")
}
