package chat_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestPutUser_AddsHundredMembersAtOnce(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	var names []string
	for i := range 200 {
		names = append(names, strconv.Itoa(i))
	}
	before := h.channelVersion()
	row := h.mustSend("alice", nostr.KindPutUser, pTags(names[:100]...)...)
	require.Len(t, h.members(), 101)
	require.Equal(t, before+1, h.channelVersion())
	require.Len(t, emitted(t, row, nostr.KindMemberAdded), 100)
	requireSnapshots(h.Fixture, "hall")
	audited := map[string]bool{}
	for _, record := range h.AuditRecords() {
		if record.GetAction() == string(audit.ChannelMemberSet) {
			audited[record.GetObjectId()] = true
		}
	}
	require.Len(t, audited, 100)

	row = h.mustSend("alice", nostr.KindPutUser, pTags(names[50:150]...)...)
	require.Len(t, h.members(), 151)
	require.Len(t, emitted(t, row, nostr.KindMemberAdded), 50, "existing members must not be announced again")
}

func TestPutUser_AddsAllOrNone(t *testing.T) {
	h := newChannelFixture(t)
	as := func(name, role string) nostrtest.Option {
		return nostrtest.Tag("p", nostrtest.PubKey(name).String(), role)
	}
	because := func(name string) string {
		return "; no member was added, because of " + nostrtest.PubKey(name).String()
	}
	h.mustSend("alice", nostr.KindPutUser, as("bob", "member"), as("carol", "owner"))
	want := rolesByKey("alice", "owner", "bob", "member", "carol", "owner")
	require.Equal(t, want, h.members())

	h.mustReject("only owners/admins may make others owners/admins"+because("eve"),
		"bob", nostr.KindPutUser, storetest.P("dave"), as("eve", "admin"))
	h.mustReject("changing a member's role requires an event with one p tag"+because("alice"),
		"alice", nostr.KindPutUser, as("alice", "member"), as("carol", "member"))
	require.Equal(t, want, h.members())
}

func TestPutUser_KeepsAgentBelowOwnerOfSameEvent(t *testing.T) {
	for _, order := range [][]string{{"bob", "bot"}, {"bot", "bob"}} {
		t.Run(order[0], func(t *testing.T) {
			h := newChannelFixture(t)
			require.NoError(t, h.Attest(h.Community, "bot", "bob", time.Now().Add(time.Hour)))
			roles := map[string]string{"bob": "guest", "bot": "member"}
			var tags []nostrtest.Option
			for _, name := range order {
				tags = append(tags, nostrtest.Tag("p", nostrtest.PubKey(name).String(), roles[name]))
			}
			h.mustSend("bob", nostr.KindPutUser, tags...)
			require.Equal(t, rolesByKey("alice", "owner", "bob", "guest", "bot", "guest"), h.members())
		})
	}
}

func TestPutUser_TakesItsMembersAsASet(t *testing.T) {
	h := newChannelFixture(t, nostrtest.Tag("private"))
	count := h.CountStatements()
	var names []string
	var keys []any
	for i := range 100 {
		names = append(names, strconv.Itoa(i))
		keys = append(keys, nostrtest.PubKey(names[i]).String())
	}
	few := count(func() { h.mustSend("alice", nostr.KindPutUser, pTags("bob", "carol")...) })
	many := count(func() {
		row := h.mustSend("alice", nostr.KindPutUser, pTags(names...)...)
		notices := emitted(t, row, nostr.KindSystemMessage)
		require.Len(t, notices, 1)
		require.Equal(t, map[string]any{
			"type": "member_joined", "actor": nostrtest.PubKey("alice").String(), "target": keys[0], "targets": keys,
		}, notices[0].content)
	})
	require.LessOrEqual(t, many, few)
}
