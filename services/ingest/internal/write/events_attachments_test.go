package write_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

var testFile = blossom.Hash{1}

func uploadTestFile(t *testing.T, f *storetest.Fixture, uploader string) {
	t.Helper()
	_, err := f.Admin.Exec(t.Context(), `
WITH community AS (INSERT INTO media.communities VALUES ($1)),
    blob AS (INSERT INTO media.blobs VALUES ($1, $2, 'key', 1, 1, '', ''))
INSERT INTO media.uploads VALUES ($1, $2, $3, 1, 1)`, f.Community, testFile[:], storetest.Key(uploader))
	require.NoError(t, err)
}

// importAttachment imports a message that attaches testFile.
func importAttachment(t *testing.T, f *storetest.Fixture, author, channel string) {
	t.Helper()
	ev := nostrtest.Event(t, author, nostrtest.Kind(nostr.KindChat), nostrtest.Channel(channel),
		nostrtest.Tag("imeta", "url https://old.example/media/"+testFile.String()))
	submission := policy.Submission{
		Community: f.Community, Raw: nostrtest.Raw(ev), Principal: []nostr.PubKey{ev.PubKey},
		Import: &policy.Import{AnyChannel: true},
	}
	ve, v := policy.Check(submission, ev, policy.Limits{}, time.Unix(nostrtest.Epoch, 0))
	require.True(t, v.Accepted(), v.Message)
	f.MustAccept(ve)
}

func readsTestFile(f *storetest.Fixture, name string) bool {
	query := `SELECT count(*) WHERE ` + access.ReadsFile("$1::bigint", "$2::bytea", "$3::bytea")
	return f.Count(query, f.Community, testFile[:], storetest.Key(name)) == 1
}

func TestImport_ConfinesFilesThatAreUploadedLater(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	f.CreateChannel("secret", nostrtest.Tag("private"))
	importAttachment(t, f, "alice", "secret")
	uploadTestFile(t, f, "operator")
	require.True(t, readsTestFile(f, "owner"))
	require.False(t, readsTestFile(f, "mallory"))
}

func TestImport_DoesNotShareHiddenFiles(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	f.CreateChannel("secret", nostrtest.Tag("private"))
	f.CreateChannel("lobby")
	uploadTestFile(t, f, "owner")
	f.MustAccept(f.Chat("owner", "secret", "/media/"+testFile.String()))
	importAttachment(t, f, "mallory", "lobby")
	require.False(t, readsTestFile(f, "mallory"))
}

func TestCommit_ReplacedProfileStopsSharingItsPicture(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	f.CreateChannel("secret", nostrtest.Tag("private"))
	uploadTestFile(t, f, "owner")
	link := "/media/" + testFile.String()
	f.MustAccept(f.Chat("owner", "secret", link),
		f.ValidatedEvent("owner", nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"picture":"`+link+`"}`)))
	require.True(t, readsTestFile(f, "mallory"))
	f.MustAccept(f.ValidatedEvent("owner", nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{}`),
		nostrtest.CreatedAt(nostrtest.Epoch+1)))
	require.False(t, readsTestFile(f, "mallory"))
}

func TestCommit_VanishWithdrawsForwardedFile(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	f.CreateChannel("lobby")
	uploadTestFile(t, f, "owner")
	importAttachment(t, f, "alice", "lobby")
	require.True(t, readsTestFile(f, "mallory"))
	// A vanish request hides its author's events before they are erased.
	_, err := f.Admin.Exec(t.Context(), `INSERT INTO ingest.vanished VALUES ($1, $2, $3, '')`,
		f.Community, storetest.Key("alice"), nostrtest.Epoch)
	require.NoError(t, err)
	require.False(t, readsTestFile(f, "mallory"))
}
