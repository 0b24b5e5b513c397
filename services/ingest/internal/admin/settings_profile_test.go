package admin_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestSetProfile_Parse(t *testing.T) {
	tag := nostrtest.Tag
	const icon, replies = "icon", "thread_replies_in_channel"
	for _, c := range []struct {
		name string
		opts []nostrtest.Option
		want *settings.SetProfile
		msg  string
	}{
		{
			"icon",
			[]nostrtest.Option{tag(icon, "https://a.example/i.png")},
			&settings.SetProfile{Change: api.Settings{Icon: new("https://a.example/i.png")}}, "",
		},
		{"empty icon", []nostrtest.Option{tag(icon, "")}, &settings.SetProfile{Change: api.Settings{Icon: new("")}}, ""},
		{"no tags clears the icon", nil, &settings.SetProfile{Change: api.Settings{Icon: new("")}}, ""},
		{
			"only unknown tags",
			[]nostrtest.Option{tag("alt", "x")},
			nil,
			"missing icon, outgoing_webhooks or thread_replies_in_channel tag",
		},
		{"inline replies false", []nostrtest.Option{tag(replies, "false")}, &settings.SetProfile{Display: true}, ""},
		{"inline replies Off", []nostrtest.Option{tag(replies, "Off")}, &settings.SetProfile{Display: true}, ""},
		{
			"icon and inline replies off",
			[]nostrtest.Option{tag(replies, "0"), tag(icon, "")},
			&settings.SetProfile{Change: api.Settings{Icon: new("")}, Display: true}, "",
		},
		{"inline replies on", []nostrtest.Option{tag(replies, "yes")}, nil, settings.NoRepliesInChannel.Message},
		{
			"icon and inline replies on",
			[]nostrtest.Option{tag(icon, ""), tag(replies, "true")},
			nil,
			settings.NoRepliesInChannel.Message,
		},
		{
			"inline replies empty", []nostrtest.Option{tag(replies, "")}, nil, "thread_replies_in_channel must be true or false",
		},
		{
			"invalid icon URL",
			[]nostrtest.Option{tag(replies, "no"), tag(icon, "javascript:x")},
			nil,
			"icon must be an http or https URL, or an image as a data URL",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			ev := nostrtest.Event(t, "alice",
				append([]nostrtest.Option{nostrtest.Kind(nostr.KindRelaySetProfile)}, c.opts...)...)
			got, v := storetest.Check(ev)
			require.Equal(t, c.msg, v.Message)
			if c.want != nil {
				require.Equal(t, c.want, got.Command.Payload)
			}
		})
	}
}

// Anyone may set the icon, but the thread setting still requires a moderator.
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
