package admin_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// den is a private channel of ann and bob, which the community's owner cannot read. Bob has posted a file there.
type den struct {
	*storetest.Fixture
	message *nostr.Event
	file    blossom.Hash
}

func newDen(t *testing.T) den {
	t.Helper()
	t.Parallel()
	f := den{Fixture: storetest.New(t).WithKey(), file: blossom.Hash{7}}
	for _, name := range []string{"ann", "bob"} {
		f.PutMember(f.Community, name, policy.RoleMember)
	}
	f.MustSend("ann", nostr.KindCreateChannel, "den", nostrtest.Tag("name", "Den"), nostrtest.Tag("private"))
	f.MustSend("ann", nostr.KindPutUser, "den", storetest.P("bob"))
	f.Exec(`INSERT INTO media.communities VALUES ($1)`)
	f.Exec(`INSERT INTO media.blobs VALUES ($1, $2, 'key', 1, 1, 'text/plain', 'txt')`, f.file[:])
	f.Exec(`INSERT INTO media.uploads VALUES ($1, $2, $3, 1, 1)`, f.file[:], storetest.Key("bob"))
	f.message = f.MustSend("bob", nostr.KindChat, "den", f.link())
	return f
}

func (f den) link() nostrtest.Option {
	return nostrtest.Content("https://one.example/" + f.file.String())
}

func (f den) fileTag() nostrtest.Option { return nostrtest.Tag("x", f.file.String()) }

func idTag(ev *nostr.Event) nostrtest.Option { return nostrtest.Tag("e", ev.ID.String()) }

func (f den) moderate(change moderation.Change) error {
	req := moderation.Request{Community: f.Community, Actor: nostrtest.PubKey("owner")}
	_, err := f.Moderation.Moderate(f.T.Context(), req, change)
	return err
}

// resolve files a report, and has the owner take an action on it.
func (f den) resolve(reporter, action string, targets ...nostrtest.Option) policy.Verdict {
	report := f.MustSend(reporter, nostr.KindReport, "", targets...)
	return f.Send("owner", nostr.KindResolveReport, "", nostrtest.Tag("report", report.ID.String()),
		nostrtest.Tag("status", "resolved"), nostrtest.Tag("action", action))
}

func (f den) isStored(ev *nostr.Event) bool {
	return f.Count(`SELECT count(*) FROM ingest.events WHERE id = $1`, ev.ID[:]) > 0
}

func (f den) isLive(ev *nostr.Event) bool {
	return f.Count(`SELECT count(*) FROM workflow.live_events WHERE id = $1`, ev.ID[:]) > 0
}

func (f den) hasLiveFile() bool { return f.Count(`SELECT count(*) FROM media.live_blobs`) > 0 }

func TestBanEvent_TreatsUnreadableAsMissing(t *testing.T) {
	f := newDen(t)
	wrap := f.MustSend("bob", nostr.KindGiftWrap, "", storetest.P("ann"))
	missing := f.moderate(moderation.BanEvent(nostr.ID{1}))
	for _, ev := range []*nostr.Event{f.message, wrap} {
		f.MustSend("owner", nostr.KindReport, "", idTag(ev))
		err := f.moderate(moderation.BanEvent(ev.ID))
		require.True(t, f.isLive(ev))
		require.Error(t, err)
		require.Equal(t, missing, err)
	}

	f.MustSend("bob", nostr.KindReport, "", idTag(f.message))
	f.MustSend("ann", nostr.KindRemoveUser, "den", storetest.P("bob"))
	require.NoError(t, f.moderate(moderation.BanEvent(f.message.ID)), "removing the reporter must not void the report")
	require.False(t, f.isLive(f.message))
}

func TestResolveReport_NeedsAReporterWhoCouldRead(t *testing.T) {
	f := newDen(t)
	nothing := nostr.ID{1}.String()
	for _, action := range []string{"delete", "ban"} {
		require.Equal(t, f.resolve("eve", action, nostrtest.Tag("e", nothing)), f.resolve("eve", action, idTag(f.message)))
		require.Equal(t, f.resolve("eve", action, nostrtest.Tag("x", nothing)), f.resolve("eve", action, f.fileTag()))
	}
	f.resolve("eve", "delete", idTag(f.MustSend("eve", nostr.KindText, "", f.link())), f.fileTag())
	require.True(t, f.isLive(f.message))
	require.True(t, f.hasLiveFile())

	require.Zero(t, f.resolve("ann", "delete", idTag(f.message), f.fileTag()))
	require.False(t, f.isLive(f.message))
	require.False(t, f.hasLiveFile())
}

func TestResolveReport_SanctionsOnlyAFilesUploader(t *testing.T) {
	f := newDen(t)
	f.PutMember(f.Community, "ben", policy.RoleMember)
	harmless := blossom.Hash{8}
	f.Exec(`INSERT INTO media.blobs VALUES ($1, $2, 'other', 1, 1, 'text/plain', 'txt')`, harmless[:])
	f.Exec(`INSERT INTO media.uploads VALUES ($1, $2, $3, 1, 1)`, harmless[:], storetest.Key("ben"))
	bob := storetest.P("bob")
	require.False(t, f.resolve("eve", "ban", f.fileTag(), bob).Accepted(), "no reader has reported the file")
	for _, action := range []string{"ban", "kick", "timeout"} {
		require.False(t, f.resolve("ann", action, f.fileTag(), storetest.P("ben")).Accepted(), action)
	}
	both := f.resolve("ann", "ban", nostrtest.Tag("x", harmless.String()), f.fileTag(), storetest.P("ben"))
	require.False(t, both.Accepted())
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.banned_pubkeys`))

	require.Zero(t, f.resolve("ann", "ban", f.fileTag(), bob))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.banned_pubkeys WHERE pubkey = $1`, storetest.Key("bob")))
}

func TestAllowEvent_BringsBackOnlyWhatTheModeratorMayActOn(t *testing.T) {
	f := newDen(t)
	f.MustSend("ann", nostr.KindReport, "", idTag(f.message))
	other := f.MustSend("bob", nostr.KindChat, "den")
	for _, ev := range []*nostr.Event{f.message, other} {
		f.MustSend("ann", nostr.KindDeleteEvent, "den", idTag(ev))
		f.Moderate(moderation.AllowEvent(ev.ID))
	}
	require.True(t, f.isLive(f.message))
	require.False(t, f.isLive(other))
}

func TestBanEvent_SparesTheRelaysState(t *testing.T) {
	f := newDen(t)
	f.CreateChannel("hall")
	require.Error(t, f.moderate(moderation.BanEvent(f.ChannelEvents("hall", nostr.KindChannelMetadata)[0].ID)))
}

func TestDeletedChannel_KeepsItsIDMessagesAndRepositories(t *testing.T) {
	f := newDen(t)
	site := nostrtest.Tag("d", "site")
	f.MustSend("bob", nostr.KindGitRepository, "", site, nostrtest.Tag("buzz-channel", "den"))
	f.MustSend("ann", nostr.KindDeleteChannel, "den")
	_, err := f.Channels.SweepDeleted(t.Context(), clock.Assume(time.Now().Add(24*time.Hour)), 100)
	require.NoError(t, err)
	require.True(t, f.isStored(f.message))
	require.Equal(t, channel.AlreadyExists, f.Send("eve", nostr.KindCreateChannel, "den", nostrtest.Tag("name", "x")))
	f.CreateChannel("hall")
	for _, h := range []string{"den", "hall"} {
		adoption := f.Send("owner", nostr.KindGitRepository, "", site, nostrtest.Tag("buzz-channel", h),
			nostrtest.Tag(gitrepo.AdoptTag))
		require.Contains(t, adoption.Message, "only an admin")
	}
}

func TestAdoption_NeedsAccessToTheChannel(t *testing.T) {
	f := newDen(t)
	site := []nostrtest.Option{nostrtest.Tag("d", "site"), nostrtest.Tag("buzz-channel", "den")}
	f.MustSend("bob", nostr.KindGitRepository, "", site...)
	f.Moderate(moderation.UnallowPubKey(nostrtest.PubKey("bob")))
	site = append(site, nostrtest.Tag(gitrepo.AdoptTag))
	require.Contains(t, f.Send("owner", nostr.KindGitRepository, "", site...).Message, "only an admin")
	f.MustSend("ann", nostr.KindGitRepository, "", site...)
}
