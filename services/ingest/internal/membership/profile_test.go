package membership_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// What is said of the profile is set, and what is not said stays.
func TestSetProfile_Parse(t *testing.T) {
	tag := nostrtest.Tag
	const icon, replies = "icon", "thread_replies_in_channel"
	for _, c := range []struct {
		name string
		opts []nostrtest.Option
		asks *membership.SetProfile
		msg  string
	}{
		{
			"an icon", []nostrtest.Option{tag(icon, "https://a.example/i.png")},
			&membership.SetProfile{Icon: new("https://a.example/i.png")}, "",
		},
		{"no icon", []nostrtest.Option{tag(icon, "")}, &membership.SetProfile{Icon: new("")}, ""},
		{"nothing at all, as older clients clear the icon", nil, &membership.SetProfile{Icon: new("")}, ""},
		{"nothing known", []nostrtest.Option{tag("alt", "x")}, nil, "missing icon or thread_replies_in_channel tag"},
		{"threads apart", []nostrtest.Option{tag(replies, "false")}, &membership.SetProfile{Display: true}, ""},
		{"threads apart, in other words", []nostrtest.Option{tag(replies, "Off")}, &membership.SetProfile{Display: true}, ""},
		{
			"an icon and threads apart", []nostrtest.Option{tag(replies, "0"), tag(icon, "")},
			&membership.SetProfile{Icon: new(""), Display: true}, "",
		},
		{"threads in channels", []nostrtest.Option{tag(replies, "yes")}, nil, membership.NoRepliesInChannel.Message},
		{
			"an icon and threads in channels", []nostrtest.Option{tag(icon, ""), tag(replies, "true")}, nil,
			membership.NoRepliesInChannel.Message,
		},
		{"threads anyhow", []nostrtest.Option{tag(replies, "")}, nil, "thread_replies_in_channel must be true or false"},
		{
			"no icon that is one", []nostrtest.Option{tag(replies, "no"), tag(icon, "javascript:x")}, nil,
			"icon must be an http or https URL, or an image as a data URL",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			ev := nostrtest.Event(t, "alice",
				append([]nostrtest.Option{nostrtest.Kind(nostr.KindRelaySetProfile)}, c.opts...)...)
			got, v := storetest.Check(ev)
			require.Equal(t, c.msg, v.Message)
			if c.asks != nil {
				require.Equal(t, c.asks, got.Command.Payload)
			}
		})
	}
}

// The icon of a community that nobody looks after is anybody's to set; how threads are shown is
// not.
func TestSetProfile_WithoutModerators(t *testing.T) {
	f := storetest.New(t)
	_, err := f.Admin.Exec(t.Context(), `DELETE FROM ingest.community_members WHERE community_id = $1`, f.Community)
	require.NoError(t, err)
	threads := nostrtest.Tag("thread_replies_in_channel", "false")
	require.True(t, f.Submit(f.Command(f.Community, "bob", nostr.KindRelaySetProfile,
		nostrtest.Tag("icon", ""))).Accepted())
	require.False(t, f.Submit(f.Command(f.Community, "bob", nostr.KindRelaySetProfile, nostrtest.Tag("icon", ""),
		threads)).Accepted())
}
