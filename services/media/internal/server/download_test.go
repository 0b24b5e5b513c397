package server_test

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

func TestDownload_SupportsRangesAndETags(t *testing.T) {
	forEachStore(t, func(f *fixture) {
		const data = "0123456789"
		f.user(openHost, "alice").put(data).is(200)
		anyone := f.user(openHost, "")
		require.Equal(f, "234", anyone.get(data, "Range", "bytes=2-4").is(206).body)
		require.Equal(f, "89", anyone.get(data, "Range", "bytes=-2").is(206).body)
		require.Equal(f, data, anyone.get(data, "Range", "bytes=0-1,4-5").is(200).body)
		require.Equal(f, "bytes */10", anyone.get(data, "Range", "bytes=20-").is(416).header.Get("Content-Range"))
		head := f.do(anyone.request("HEAD /"+hashOf(data).String()+".pdf", "", blossom.Hash{}, nil)).is(200)
		require.Equal(f, anyone.get(data).header, head.header)
		anyone.get(data, "If-None-Match", head.header.Get("ETag")).is(304)
		anyone.thumbnail(data).is(404)
	})
}

func TestDownload_ServesTheThumbnailUnderAnyExtension(t *testing.T) {
	f := newFixture(t)
	photo := pngImage(1)
	alice := f.user(closedHost, "alice")
	alice.put(photo).is(200)
	alice.put("text").is(200)
	want := alice.thumbnail(photo).is(200).body
	require.NotEqual(t, want, photo)
	for _, pattern := range []string{"GET /%s.thumb.webp", "GET /media/%s.thumb.webp", "GET /media/%s.thumb.png"} {
		get := func(u user, data string) response {
			return u.do(u.request(fmt.Sprintf(pattern, hashOf(data)), blossom.Get, hashOf(data), nil))
		}
		got := get(alice, photo).is(200)
		require.Equal(t, want, got.body, pattern)
		require.Equal(t, "image/jpeg", got.header.Get("Content-Type"), pattern)
		get(alice, "text").is(404)
		get(f.user(closedHost, ""), photo).is(401)
		get(f.user(closedHost, "mallory"), photo).is(403)
		get(f.user(openHost, "alice"), photo).is(404)
	}
}

func TestDownload_NeverInlinesActiveContent(t *testing.T) {
	alice := newFixture(t).user(openHost, "alice")
	for data, want := range map[string]string{
		pngImage(1): "image/png inline",
		`<svg xmlns="http://www.w3.org/2000/svg"><script>alert(1)</script></svg>`: "image/svg+xml attachment",
		"<!DOCTYPE html><script>alert(1)</script>":                                "text/html attachment",
		"%PDF-1.4": "application/pdf attachment",
	} {
		alice.put(data, "Content-Type", "image/png").is(200)
		h := alice.get(data).is(200).header
		require.Equal(t, want, h.Get("Content-Type")+" "+h.Get("Content-Disposition"))
		require.Equal(t, "nosniff", h.Get("X-Content-Type-Options"))
		require.Equal(t, "default-src 'none'", h.Get("Content-Security-Policy"))
	}
}

func TestDownload_RedirectsAfterAuthorizing(t *testing.T) {
	f := newFixture(t, withS3, func(f *fixture) { f.cfg.RedirectTTL = time.Minute })
	alice, hash := f.user(closedHost, "alice"), hashOf("data").String()
	alice.put("data").is(200)
	f.user(closedHost, "").get("data").is(401)
	require.Contains(t, alice.get("data").is(307).header.Get("Location"), hash)
	alice.get("data", "Sec-Fetch-Site", "same-origin").is(200) // the web app cannot follow the redirect

	c := client.NewHTTP(client.Config{
		URL: "http://" + closedHost, Addr: f.gateway.Listener.Addr().String(), Key: nostrtest.Key("bob"),
	})
	defer c.Close()
	body, _, err := c.Download(t.Context(), hash)
	require.NoError(t, err)
	defer body.Close()
	data, err := io.ReadAll(body)
	require.NoError(t, err)
	require.Equal(t, "data", string(data))
}

func TestDownload_HidesOtherCommunitiesBlobs(t *testing.T) {
	f, photo := newFixture(t), pngImage(1)
	outside, inside := f.user(openHost, "alice"), f.user(closedHost, "alice")
	probe := func() []response {
		return []response{
			outside.get(photo).is(404), outside.thumbnail(photo), outside.delete(photo),
			f.user(closedHost, "").get(photo).is(401), f.user(closedHost, "mallory").get(photo).is(403),
		}
	}
	before := probe()
	inside.put(photo).is(200)
	require.Equal(t, before, probe())
	outside.put(photo).is(200)
	outside.delete(photo).is(204)
	f.collect()
	inside.get(photo).is(200)
}

func TestDownload_FollowsAccessChangesImmediately(t *testing.T) {
	f := newFixture(t)
	alice, bob, anyone := f.user(closedHost, "alice"), f.user(closedHost, "bob"), f.user(closedHost, "")
	alice.put("data").is(200)
	f.do(bob.request("GET /"+hashOf("data").String(), blossom.Get, hashOf("other"), nil)).fails(401, "x tag")

	f.exec(`INSERT INTO ingest.timeouts (community_id, pubkey, decided_by, expires_at) VALUES (2, $1, $1, 'infinity')`,
		key("bob"))
	bob.get("data").is(200)
	bob.put("more").fails(403, "timed out")
	f.exec(`INSERT INTO ingest.leases VALUES (2, $1, '-infinity')`, key("bob"))
	bob.get("data").fails(403, "sign in with your company account")
	f.exec(`INSERT INTO ingest.banned_pubkeys (community_id, pubkey, decided_by) VALUES (2, $1, $1)`, key("bob"))
	bob.get("data").fails(403, "banned")

	f.exec(`UPDATE ingest.communities SET downloads = 'public'`)
	anyone.get("data").is(200)
	f.exec(`UPDATE ingest.communities SET access = 'open'`)
	f.exec(`UPDATE ingest.communities SET downloads = 'members'`)
	anyone.get("data").is(401)
	f.exec(`UPDATE ingest.communities SET archived_at = now()`)
	alice.get("data").is(404)
}

func TestList_PagesThroughOwnUploads(t *testing.T) {
	f := newFixture(t)
	alice := f.user(closedHost, "alice")
	for size := 1; size <= 3; size++ {
		alice.put(strings.Repeat("x", size)).is(200)
	}
	f.exec(`UPDATE media.uploads u SET uploaded_at = to_timestamp(size + 0.5)
		FROM media.blobs b WHERE b.sha256 = u.sha256`)
	f.user(closedHost, "bob").put("other key").is(200)
	f.user(openHost, "alice").put("other community").is(200)
	list := func(u user, query string) response {
		return f.do(u.request(fmt.Sprintf("GET /list/%x?%s", key("alice"), query), blossom.List, blossom.Hash{}, nil))
	}
	for query, want := range map[string][]int64{
		"": {3, 2, 1}, "limit=2": {3, 2}, "cursor=" + hashOf("xx").String(): {1}, "since=2&until=2": {2}, "since=9": nil,
	} {
		var sizes []int64
		for _, d := range decode[[]blossom.Descriptor](list(alice, query).is(200)) {
			sizes = append(sizes, d.Size)
		}
		require.Equal(t, want, sizes, query)
	}
	f.do(alice.request("GET /list/alice", blossom.List, blossom.Hash{}, nil)).fails(400, "64 lowercase hex digits")
	list(alice, "cursor=x").fails(400, "cursor: ")
	list(alice, "limit=-1").fails(400, "limit")
	list(alice, "cursor="+hashOf("other key").String()).fails(400, "cursor")
	list(f.user(closedHost, "bob"), "").fails(403, "your own")
}

func (f *fixture) purge(p commitlog.Purge) {
	for done := false; !done; {
		var err error
		done, err = f.catalog.Purge(f.Context(), p)
		require.NoError(f, err)
	}
}

func TestPurge_VanishHidesUploadsBeforeDeletingThem(t *testing.T) {
	f := newFixture(t)
	alice, bob, until := f.user(openHost, "alice"), f.user(openHost, "bob"), time.Now().Add(time.Hour).Unix()
	alice.put("later").is(200)
	f.exec(`UPDATE media.uploads SET signed_at = $1`, until+1)
	alice.put("private").is(200)
	alice.put("shared").is(200)
	bob.put("shared").is(200)

	f.exec(`INSERT INTO ingest.vanished VALUES (1, $1, $2, '')`, key("alice"), until)
	bob.get("private").is(404)
	alice.put("private").fails(403, "vanish")
	f.purge(commitlog.Purge{Community: 1, PubKey: new(alice.id().PubKey), Until: until})
	require.Len(t, f.collect(), 2)
	bob.get("shared").is(200)
	bob.get("later").is(200)
}

func TestPurge_CommunityLeavesNoRowsOrObjects(t *testing.T) {
	f := newFixture(t)
	alice := f.user(closedHost, "alice")
	for i := range 101 { // more than one batch
		alice.put(strconv.Itoa(i)).is(200)
	}
	require.NoError(t, f.catalog.Block(t.Context(), alice.id(), hashOf("0")))
	f.purge(commitlog.Purge{Community: 2})
	require.Empty(t, f.collect())
	for _, table := range []string{
		"communities", "blobs", "uploads", "key_usage", "blocked", "garbage", "waiting_objects", "waiting_usage",
	} {
		var rows int
		require.NoError(t, f.db.QueryRow(t.Context(), "SELECT count(*) FROM media."+table).Scan(&rows))
		require.Zero(t, rows, table)
	}
}

func TestCollect_PausesDuringBackup(t *testing.T) {
	alice := newFixture(t).user(openHost, "alice")
	alice.put("data").is(200)
	backup, err := pgtest.New(t).Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = backup.Rollback(t.Context()) }()
	_, err = backup.Exec(t.Context(), `SELECT ingest.begin_backup()`)
	require.NoError(t, err)
	alice.exec(`DELETE FROM media.uploads`)
	require.Len(t, alice.collect(), 1)
	require.NoError(t, backup.Commit(t.Context()))
	require.Empty(t, alice.collect())
}

func TestCollect_DoesNotRaceWithUploads(t *testing.T) {
	alice := newFixture(t).user(openHost, "alice")
	b := catalog.Blob{Hash: hashOf("data"), Size: 4}
	require.NoError(t, alice.catalog.Write(t.Context(), alice.id(), &b, strings.NewReader("data"), nil))
	deleted, err := alice.catalog.Collect(t.Context())
	require.NoError(t, err)
	require.Zero(t, deleted, "the reservation must protect the object")
	require.Empty(t, alice.collect())
	require.ErrorContains(t, alice.catalog.Commit(t.Context(), alice.id(), &b, 0), "expired")

	alice.put("data").is(200)
	alice.delete("data").is(204)
	alice.put("data").is(200)
	require.Len(t, alice.collect(), 1)
	alice.get("data").is(200)
}
