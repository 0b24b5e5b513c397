package admin_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// upload records an upload of the file as media does, with a token that was signed long ago.
func (f den) upload(name string) {
	f.Exec(`INSERT INTO media.uploads VALUES ($1, $2, $3, 1, 1)
ON CONFLICT (community_id, sha256, pubkey) WHERE sha256 IS NOT NULL DO UPDATE SET signed_at = 1`,
		f.file[:], storetest.Key(name))
}

func (f den) url() string { return "https://one.example/" + f.file.String() }

func (f den) uploaders() (names []string) {
	for _, name := range []string{"ann", "bob"} {
		if f.Count(`SELECT count(*) FROM media.uploads WHERE pubkey = $1`, storetest.Key(name)) > 0 {
			names = append(names, name)
		}
	}
	return names
}

// remove puts a message into the trash.
func (f den) remove(ev *nostr.Event) {
	require.Zero(f.T, f.resolve("ann", "delete", idTag(ev)))
}

func (f den) mustErase(t api.TrashType, id string) (warning string) {
	f.T.Helper()
	out, err := f.Trash().Erase(f.T.Context(), f.Caller("operator"), trashRequest(t, id))
	require.NoError(f.T, err)
	return out.Warning
}

func (f den) eraseMessage() {
	f.remove(f.message)
	f.mustErase(api.TrashMessage, f.message.ID.String())
}

func (f den) eraseChannel() {
	f.MustSend("ann", nostr.KindDeleteChannel, "den")
	f.mustErase(api.TrashChannel, "den")
}

// sweepChannels erases the events of erased channels, one in each transaction.
func (f den) sweepChannels() {
	for erased := 1; erased > 0; {
		var err error
		erased, err = f.Channels.SweepDeleted(f.T.Context(), clock.Assume(time.Now().Add(time.Hour)), 1)
		require.NoError(f.T, err)
	}
}

func TestTrash_ErasesOnlyTheAuthorsUnusedUpload(t *testing.T) {
	t.Parallel()
	bob := []string{"bob"}
	for name, tt := range map[string]struct {
		arrange func(*den)
		left    []string
	}{
		"unused":           {func(*den) {}, nil},
		"another uploader": {func(f *den) { f.upload("ann") }, []string{"ann"}},
		"attached by an edit": {func(f *den) {
			f.MustSend("bob", nostr.KindDeletion, "", idTag(f.message))
			f.message = f.MustSend("bob", nostr.KindChat, "den")
			f.upload("bob")
			f.MustSend("bob", nostr.KindMessageEdit, "den", idTag(f.message), f.link())
		}, nil},
		"shared by a note":    {func(f *den) { f.MustSend("bob", nostr.KindText, "", f.link()) }, bob},
		"shared in the trash": {func(f *den) { f.remove(f.MustSend("bob", nostr.KindText, "", f.link())) }, bob},
		"canvas": {func(f *den) {
			f.MustSend("bob", nostr.KindCreateChannel, "attic", nostrtest.Tag("name", "Attic"))
			f.MustSend("bob", nostr.KindCanvas, "attic", f.link())
		}, bob},
		"avatar": {func(f *den) {
			f.MustSend("bob", nostr.KindMetadata, "", nostrtest.Content(`{"picture":"`+f.url()+`"}`))
		}, bob},
		"custom emoji": {func(f *den) {
			f.MustSend("bob", nostr.KindEmojiSet, "", nostrtest.Tag("d", "set"), nostrtest.Tag("emoji", "bee", f.url()))
		}, bob},
		"shared in a deleted channel": {func(f *den) {
			f.MustSend("bob", nostr.KindCreateChannel, "attic", nostrtest.Tag("name", "Attic"))
			f.MustSend("bob", nostr.KindChat, "attic", f.link())
			f.MustSend("bob", nostr.KindDeleteChannel, "attic")
		}, bob},
		"community's icon": {func(f *den) {
			f.Exec(`UPDATE ingest.communities SET icon = $2 WHERE id = $1`, f.url())
		}, bob},
		"channel's picture": {func(f *den) {
			f.MustSend("ann", nostr.KindCreateChannel, "attic", nostrtest.Tag("name", "Attic"))
			f.MustSend("ann", nostr.KindEditMetadata, "attic", nostrtest.Tag("picture", f.url()))
		}, bob},
		"uploaded again": {func(f *den) { f.upload("bob") }, bob},
		"uploaded again before the upgrade": {func(f *den) {
			f.Exec(`UPDATE media.uploads SET signed_at = $2 WHERE community_id = $1`, time.Now().Add(time.Hour).Unix())
			f.Exec(`UPDATE media.uploads SET repeated_at = NULL WHERE community_id = $1`)
		}, bob},
		"somebody else's file": {func(f *den) {
			forwarded := f.MustSend("ann", nostr.KindChat, "den", nostrtest.Tag("imeta",
				"url https://one.example/media/"+f.file.String()+".txt", "m text/plain", "x "+f.file.String(), "size 1"))
			f.MustSend("bob", nostr.KindDeletion, "", idTag(f.message))
			require.Equal(f.T, 1, f.Count(`SELECT count(*) FROM ingest.attachments`))
			f.message = forwarded
		}, bob},
	} {
		for item, erase := range map[string]func(den){"message": den.eraseMessage, "channel": den.eraseChannel} {
			t.Run(name+"/"+item, func(t *testing.T) {
				f := newDen(t)
				tt.arrange(&f)
				erase(f)
				f.sweepChannels()
				require.False(t, f.isStored(f.message))
				require.Equal(t, tt.left, f.uploaders())
				require.Equal(t, len(tt.left), f.Count(`SELECT count(*) FROM media.blobs`))
			})
		}
	}
}

func TestTrash_ErasesAFileWithItsLastMessage(t *testing.T) {
	f := newDen(t)
	f.remove(f.message)
	f.remove(f.MustSend("bob", nostr.KindChat, "den", f.link(), nostrtest.Tag("t", "second")))
	f.upload("bob")
	newest := f.MustSend("bob", nostr.KindChat, "den", f.link(), nostrtest.Tag("t", "third"))
	f.remove(newest)
	f.mustErase(api.TrashMessage, newest.ID.String())
	require.True(t, f.hasLiveFile())
	f.sweepAfter(api.TrashPeriod + time.Hour)
	require.Empty(t, f.uploaders())
}

func TestTrash_ErasesEachAuthorsUploadWithTheChannel(t *testing.T) {
	f := newDen(t)
	f.upload("ann")
	f.MustSend("ann", nostr.KindChat, "den", f.link())
	f.MustSend("ann", nostr.KindDeleteChannel, "den")
	f.EmptyTrash()
	f.sweepChannels()
	require.Empty(t, f.uploaders())
}

func TestTrash_KeepsFilesIfAHoldBeginsDuringTheSweep(t *testing.T) {
	f := newDen(t)
	f.eraseChannel()
	f.Set(`{"legal_hold":true}`)
	f.sweepChannels()
	require.True(t, f.hasLiveFile())
}

func TestSweepDeleted_KeepsTheFilesOfAChannelThatBypassedTheTrash(t *testing.T) {
	f := newDen(t)
	f.Exec(`WITH dropped AS (DELETE FROM ingest.channels WHERE community_id = $1 RETURNING id)
INSERT INTO ingest.deleted_channels SELECT $1, id FROM dropped`)
	f.sweepChannels()
	require.False(t, f.isStored(f.message))
	require.True(t, f.hasLiveFile())
}

func TestTrash_BlocksAndErasesALeakedFileInAnyOrder(t *testing.T) {
	t.Parallel()
	for name, order := range map[string][]int{"first": {2, 0, 1}, "second": {0, 2, 1}, "last": {0, 1, 2}} {
		t.Run(name, func(t *testing.T) {
			f := newDen(t)
			var warning string
			steps := []func(){
				func() { f.remove(f.message) },
				func() { f.mustErase(api.TrashMessage, f.message.ID.String()) },
				func() { warning = f.mustErase(api.TrashFile, f.file.String()) },
			}
			for _, i := range order {
				steps[i]()
			}
			require.Equal(t, name == "last", warning != "")
			require.Empty(t, f.items())
			require.Zero(t, f.Count(`SELECT count(*) FROM media.blobs`))
			require.Equal(t, 1, f.Count(`SELECT count(*) FROM media.blocked`))
		})
	}
}

func TestTrash_ErasesALiveFileOnlyOutsideAHold(t *testing.T) {
	f := newDen(t)
	f.upload("ann")
	file := api.TrashItem{TrashRef: api.TrashRef{Type: api.TrashFile, ID: f.file.String()}}
	f.Set(`{"legal_hold":true}`)
	require.ErrorContains(t, f.erase(file), "legal hold")
	require.True(t, f.hasLiveFile())
	f.Set(`{"legal_hold":false}`)
	require.NoError(t, f.erase(file))
	require.Empty(t, f.uploaders())
}
