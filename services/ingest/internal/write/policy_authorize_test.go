package write_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

var notAccepted = policy.Restricted("kind 1 is not accepted here").WithCode(errcode.KindNotAccepted)

func TestAuthorize_Verdicts(t *testing.T) {
	const (
		open, closed = community, 8
		missing      = 9
	)
	alice := nostrtest.PubKey("alice")
	channel := func(h string) policy.ChannelKey { return policy.ChannelKey{Community: open, H: h} }
	state := func() *policy.State {
		return &policy.State{
			Communities: map[tenant.ID]policy.Community{open: {}, closed: {Closed: true}},
			Channels: map[policy.ChannelKey]policy.Channel{
				channel("open"): {ID: 1}, channel("private"): {ID: 2, Private: true},
				channel("archived"): {ID: 3, Archived: true}, channel("gone"): {ID: 4, Private: true, Archived: true},
				channel("mine"): {ID: 5, Private: true},
			},
			ChannelRoles: map[policy.ChannelMemberKey]string{{ChannelKey: channel("mine"), PubKey: alice}: "member"},
		}
	}
	in := func(community tenant.ID) policy.Submission {
		s := submission("alice", "bob")
		s.Community = community
		return s
	}
	chat := nostrtest.Kind(9)
	wrap := []nostrtest.Option{nostrtest.Kind(nostr.KindGiftWrap)}
	vanish := []nostrtest.Option{nostrtest.Kind(nostr.KindVanish), nostrtest.Tag("relay", "ALL_RELAYS")}
	anonymous := func(ve *policy.ValidatedEvent, _ *policy.State) { ve.Principal = nil }
	for _, c := range []struct {
		name   string
		by     policy.Submission
		opts   []nostrtest.Option
		change func(*policy.ValidatedEvent, *policy.State)
		want   policy.Verdict
	}{
		{name: "global in an open community", by: in(open)},
		{name: "no such community", by: in(missing), want: policy.NotMember},
		{name: "non-member of a closed community", by: in(closed), want: policy.NotMember},
		{name: "member of a closed community", by: in(closed), change: func(_ *policy.ValidatedEvent, s *policy.State) {
			s.Members = map[policy.MemberKey]bool{{Community: closed, PubKey: alice}: true}
		}},
		{
			name: "another key of the principal is the member", by: in(closed), want: policy.NotMember,
			change: func(_ *policy.ValidatedEvent, s *policy.State) {
				s.Members = map[policy.MemberKey]bool{{Community: closed, PubKey: nostrtest.PubKey("bob")}: true}
			},
		},
		{
			name: "gift wrap may use any key of the principal", by: in(closed),
			opts: []nostrtest.Option{nostrtest.Kind(1059)}, change: func(_ *policy.ValidatedEvent, s *policy.State) {
				s.Members = map[policy.MemberKey]bool{{Community: closed, PubKey: nostrtest.PubKey("bob")}: true}
			},
		},
		{name: "anonymous gift wrap", by: in(open), opts: wrap, change: anonymous},
		{name: "anonymous gift wrap if closed", by: in(closed), opts: wrap, change: anonymous, want: policy.NotMember},
		{name: "open channel", by: in(open), opts: []nostrtest.Option{chat, nostrtest.Channel("open")}},
		{
			name: "unknown channel", by: in(open), opts: []nostrtest.Option{chat, nostrtest.Channel("unknown")},
			want: policy.NotChannelMember,
		},
		{
			name: "hidden channel", by: in(open), opts: []nostrtest.Option{chat, nostrtest.Channel("private")},
			want: policy.NotChannelMember,
		},
		{name: "own private channel", by: in(open), opts: []nostrtest.Option{chat, nostrtest.Channel("mine")}},
		{
			name: "archived channel", by: in(open), opts: []nostrtest.Option{chat, nostrtest.Channel("archived")},
			want: policy.Invalid("channel is archived").WithCode(errcode.ChannelArchived),
		},
		{
			name: "archived and hidden channel", by: in(open), opts: []nostrtest.Option{chat, nostrtest.Channel("gone")},
			want: policy.NotChannelMember,
		},
		{name: "deleted", by: in(open), want: policy.Deleted, change: func(ve *policy.ValidatedEvent, s *policy.State) {
			s.Deleted = map[policy.EventKey]bool{ve.Key(): true}
		}},
		{
			name: "deleted long ago", by: in(open), want: policy.Deleted,
			change: func(ve *policy.ValidatedEvent, s *policy.State) {
				ve.Stale, s.Deleted = true, map[policy.EventKey]bool{ve.Key(): true}
			},
		},
		{
			name: "removed by a moderator long ago", by: in(open), want: policy.BannedEvent,
			change: func(ve *policy.ValidatedEvent, s *policy.State) {
				ve.Stale, s.BannedEvents = true, map[policy.EventKey]bool{ve.Key(): true}
			},
		},
		{name: "banned", by: in(open), want: policy.Banned, change: func(_ *policy.ValidatedEvent, s *policy.State) {
			s.LockedOut = map[policy.MemberKey]bool{{Community: open, PubKey: alice}: true}
		}},
		{
			name: "another key of the principal is banned", by: in(open),
			change: func(_ *policy.ValidatedEvent, s *policy.State) {
				s.LockedOut = map[policy.MemberKey]bool{{Community: open, PubKey: nostrtest.PubKey("bob")}: true}
			},
		},
		{name: "banned elsewhere", by: in(open), change: func(_ *policy.ValidatedEvent, s *policy.State) {
			s.LockedOut = map[policy.MemberKey]bool{{Community: closed, PubKey: alice}: true}
		}},
		{name: "disallowed kind", by: in(open), want: notAccepted, change: func(_ *policy.ValidatedEvent, s *policy.State) {
			s.DisallowedKinds = map[policy.KindKey]bool{{Community: open, Kind: 1}: true}
		}},
		{
			name: "membership is checked before kind", by: in(closed), want: policy.NotMember,
			change: func(_ *policy.ValidatedEvent, s *policy.State) {
				s.DisallowedKinds = map[policy.KindKey]bool{{Community: closed, Kind: 1}: true}
			},
		},
		{
			name: "unlisted kind in a registry-only community", by: in(open), opts: []nostrtest.Option{nostrtest.Kind(1234)},
			want: policy.UnknownKind, change: func(_ *policy.ValidatedEvent, s *policy.State) {
				s.Communities[open] = policy.Community{RegistryOnly: true}
			},
		},
		{
			name: "listed kind in a registry-only community", by: in(open),
			change: func(_ *policy.ValidatedEvent, s *policy.State) {
				s.Communities[open] = policy.Community{RegistryOnly: true}
			},
		},
		{name: "unlisted kind by default", by: in(open), opts: []nostrtest.Option{nostrtest.Kind(1234)}},
		{name: "insufficient proof of work", by: in(open), want: policy.Verdict{
			Reason: fault.Pow, Message: "difficulty 3 is less than 5",
		}, change: func(ve *policy.ValidatedEvent, s *policy.State) {
			ve.Event.ID = nostr.ID{0x10}
			s.Communities[open] = policy.Community{MinPow: 5}
		}},
		{name: "sufficient proof of work", by: in(open), change: func(ve *policy.ValidatedEvent, s *policy.State) {
			ve.Event.ID = nostr.ID{0x07}
			s.Communities[open] = policy.Community{MinPow: 5}
		}},
		{
			name: "committed difficulty too low", by: in(open), opts: []nostrtest.Option{nostrtest.Tag("nonce", "1", "4")},
			want: policy.Verdict{Reason: fault.Pow, Message: "committed difficulty 4 is less than 5"},
			change: func(ve *policy.ValidatedEvent, s *policy.State) {
				ve.Event.ID = nostr.ID{0x07}
				s.Communities[open] = policy.Community{MinPow: 5}
			},
		},
		{
			name: "removed by a moderator", by: in(open), want: policy.BannedEvent,
			change: func(ve *policy.ValidatedEvent, s *policy.State) {
				s.BannedEvents = map[policy.EventKey]bool{ve.Key(): true}
			},
		},
		{name: "vanish request", by: in(open), opts: vanish},
		{
			name: "banned vanish request", by: in(open), opts: vanish, want: policy.BannedEvent,
			change: func(ve *policy.ValidatedEvent, s *policy.State) {
				s.BannedEvents = map[policy.EventKey]bool{ve.Key(): true}
			},
		},
		{name: "vanished", by: in(open), want: policy.Vanished, change: func(ve *policy.ValidatedEvent, s *policy.State) {
			s.Vanished = map[policy.EventKey]bool{ve.Key(): true}
		}},
		{name: "new channel", by: in(open), opts: []nostrtest.Option{nostrtest.Kind(9007), nostrtest.Channel("new")}},
		{name: "replayed create", by: in(open), opts: []nostrtest.Option{
			nostrtest.Kind(9007), nostrtest.Channel("open"),
		}, want: policy.Processed, change: func(ve *policy.ValidatedEvent, s *policy.State) {
			s.Stored = map[policy.EventKey]bool{ve.Key(): true}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			event, st := check(t, c.by, c.opts...), state()
			if c.change != nil {
				c.change(event, st)
			}
			require.Equal(t, c.want, policy.Authorize(event, st))
		})
	}
}
