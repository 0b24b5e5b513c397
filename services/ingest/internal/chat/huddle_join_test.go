package chat_test

import (
	"fmt"
	"strconv"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/huddle"
)

// requireNotMember checks that the response to req is the one refusal that tells nothing.
func (f *huddles) requireNotMember(req *ingestv1.JoinHuddleRequest, name string) {
	f.T.Helper()
	want := &ingestv1.JoinHuddleResponse{Refusal: ingestv1.HuddleRefusal_HUDDLE_REFUSAL_NOT_MEMBER}
	got := f.try(req)
	require.True(f.T, proto.Equal(want, got), "%s: %v", name, got)
}

func TestHuddle_RefusesHiddenAndMissingAlike(t *testing.T) {
	t.Parallel()
	f := newPrivateHuddles(t)
	id := f.start("owner")
	f.put("owner", id, "visitor", "member")
	unstarted := f.backing("owner", "private", "3600")
	for name, tt := range map[string]struct{ user, channel, parent string }{
		"outsider":          {"eve", id, "hall"},
		"not in the parent": {"visitor", id, "hall"},
		"no parent":         {"owner", id, ""},
		"wrong parent":      {"owner", id, unstarted},
		"missing channel":   {"owner", uuid.New().String(), "hall"},
		"not started":       {"owner", unstarted, "hall"},
		"ordinary channel":  {"owner", "hall", "hall"},
	} {
		req := f.request(tt.user, tt.channel)
		req.Parent = tt.parent
		f.requireNotMember(req, name)
	}
	f.join("owner", id, uuid.New().String())
}

func TestHuddle_IsForgottenAfterGracePeriod(t *testing.T) {
	t.Parallel()
	f := newPrivateHuddles(t, "bob")
	id := f.start("owner")
	require.Empty(t, f.announce("owner", nostr.KindHuddleEnded, "hall", id))
	require.Equal(t, ingestv1.HuddleRefusal_HUDDLE_REFUSAL_ENDED, f.try(f.request("bob", id)).GetRefusal())
	f.sweep()
	f.requireNotMember(f.request("bob", id), "after the grace period")
	require.Equal(t, 1, f.stored(nostr.KindHuddleEnded), "the relay does not repeat a user's end")
}

func TestHuddle_EndsWhenBackingChannelIsArchived(t *testing.T) {
	t.Parallel()
	f := newPrivateHuddles(t, "bob")
	id := f.start("owner")
	admission := uuid.New().String()
	room := f.join("bob", id, admission).GetRoom()
	f.MustSend("owner", nostr.KindEditMetadata, id, nostrtest.Tag("archived", "true"))
	roster := f.renew(room, admission)
	require.True(t, roster.GetEnded())
	require.Equal(t, []string{admission}, roster.GetRemoved())
	left := fmt.Sprintf(`{"ephemeral_channel_id":%q,"roster_revision":2,"admission_id":%q}`, id, admission)
	for k, want := range map[nostr.Kind]string{
		nostr.KindHuddleLeft:  left,
		nostr.KindHuddleEnded: fmt.Sprintf(`{"ephemeral_channel_id":%q}`, id),
	} {
		events := f.ChannelEvents("hall", k)
		require.Len(t, events, 1)
		require.JSONEq(t, want, events[0].Content)
		require.Contains(t, events[0].Tags, nostr.Tag{"p", nostrtest.PubKey("bob").String()})
	}
	f.requireNotMember(f.request("bob", id), "after the end")
}

func TestHuddle_PinsProtocolWhileOccupied(t *testing.T) {
	t.Parallel()
	f := newHuddles(t)
	id := f.start("bob")
	admission := uuid.New().String()
	room := f.join("bob", id, admission).GetRoom()
	older := f.request("carol", id)
	older.Protocol = 2
	refused := f.try(older)
	require.Equal(t, ingestv1.HuddleRefusal_HUDDLE_REFUSAL_PROTOCOL, refused.GetRefusal())
	require.EqualValues(t, 3, refused.GetProtocol())
	require.False(t, f.isMember("carol", id))

	_, err := f.Huddles.LeaveHuddle(t.Context(),
		&ingestv1.LeaveHuddleRequest{Community: int64(f.Community), Room: room, Admission: admission})
	require.NoError(t, err)
	require.Len(t, f.try(older).GetRoster().GetPeers(), 1)
}

func TestHuddle_FullRoomAdmitsOnceLeasesExpire(t *testing.T) {
	t.Parallel()
	f := newHuddles(t)
	id := f.start("bob")
	for i := range huddle.MaxPeers {
		f.join(strconv.Itoa(i), id, uuid.New().String())
	}
	require.Equal(t, ingestv1.HuddleRefusal_HUDDLE_REFUSAL_FULL, f.try(f.request("bob", id)).GetRefusal())
	f.elapse()
	require.Len(t, f.join("bob", id, uuid.New().String()).GetPeers(), 1)
	require.Equal(t, huddle.MaxPeers, f.stored(nostr.KindHuddleLeft))
}
