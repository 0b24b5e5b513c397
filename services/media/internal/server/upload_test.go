package server_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

func TestUpload_StoresOneCopyPerCommunity(t *testing.T) {
	forEachStore(t, func(f *fixture) {
		alice, bob, photo := f.user(openHost, "alice"), f.user(openHost, "bob"), pngImage(640)
		d := decode[blossom.Descriptor](alice.put(photo, "Content-Type", "text/html").is(200))
		base := "http://open.test/media/" + hashOf(photo).String()
		require.NotEmpty(f, d.Blurhash)
		require.Equal(f, nostr.Tags{
			{"url", base + ".png"},
			{"m", "image/png"},
			{"x", hashOf(photo).String()},
			{"size", strconv.Itoa(len(photo))},
			{"dim", "640x10"},
			{"blurhash", d.Blurhash},
			{"thumb", base + ".thumb.jpg"},
		}, d.NIP94)
		require.Equal(f, d, decode[blossom.Descriptor](alice.put(photo).is(200)))
		bob.put(photo).is(200)
		require.Len(f, f.collect(), 2)

		alice.delete(photo).is(204)
		alice.delete(photo).is(404)
		require.Len(f, f.collect(), 2)
		require.Equal(f, photo, alice.get(photo).is(200).body)
		require.Equal(f, "image/jpeg", http.DetectContentType([]byte(alice.thumbnail(photo).is(200).body)))

		bob.delete(photo).is(204)
		bob.get(photo).is(404)
		bob.thumbnail(photo).is(404)
		require.Empty(f, f.collect())

		alice.put("").is(200)
		require.Empty(f, alice.get("").is(200).body)
	})
}

func TestUpload_RejectsBadInputAndStoresNothing(t *testing.T) {
	f := newFixture(t, func(f *fixture) { f.cfg.MaxBlobSize = 1 << 10 })
	alice, other := f.user(closedHost, "alice"), hashOf("other")
	send := func(route string, verb blossom.Verb, hash blossom.Hash, data string, header ...string) response {
		chunked := io.MultiReader(strings.NewReader(data))
		return f.do(alice.request(route, verb, hash, chunked), header...)
	}
	f.user(closedHost, "").put("x").fails(401, "missing Authorization")
	f.user(closedHost, "mallory").put("x").fails(403, "not a relay member")
	alice.put("x", "X-SHA-256", "nonsense").fails(400, "hex digits")
	alice.put("x", "X-SHA-256", other.String()).fails(401, "x tag")
	alice.put(strings.Repeat("x", 8<<20)).fails(413, "1.0 KiB")
	alice.put("\x7fELF"+strings.Repeat("\x00", 100)).fails(415, "not allowed")
	alice.put("GIF89a\xff\xff\xff\xff\x00\x00\x00").fails(422, "4294836225 pixels")
	send("PUT /upload", blossom.Upload, other, strings.Repeat("x", 1025)).fails(413, "limit")
	send("PUT /upload", blossom.Upload, other, "x").fails(409, "does not match")
	send("PUT /upload", blossom.Upload, blossom.Hash{}, "x").fails(401, "x tag")
	send("PUT /media", blossom.Upload, other, "other").fails(401, "t tag")
	send("PUT /media", blossom.Media, other, "other").fails(415, "cannot be removed")
	send("PUT /media/upload", blossom.Upload, other, "other").fails(401, "X-SHA-256")
	send("PUT /media/upload", blossom.Upload, other, "x", "X-SHA-256", other.String()).fails(401, "x tag")
	send("PUT /media/upload", blossom.Upload, other, "other", "X-SHA-256", other.String()).fails(415, "only JPEG")
	alice.startPut("aborted")(io.ErrClosedPipe).is(0)
	require.NoDirExists(t, f.dir+"/blobs")
}

func TestUpload_MediaStoresOnlyTheStrippedFile(t *testing.T) {
	alice, original := newFixture(t).user(openHost, "alice"), pngImage(5)+"GPS position"
	resp := alice.do(alice.request("PUT /media", blossom.Media, hashOf(original), strings.NewReader(original))).is(200)
	require.Equal(t, hashOf(pngImage(5)), decode[blossom.Descriptor](resp).SHA256)
	require.Equal(t, pngImage(5), alice.get(pngImage(5)).body)
	alice.get(original).is(404)
}

func TestUpload_RepairsLostObject(t *testing.T) {
	alice := newFixture(t).user(openHost, "alice")
	alice.put("data").is(200)
	require.NoError(t, alice.catalog.Objects.Delete(t.Context(), alice.collect()[0]))
	alice.get("data").is(500)
	alice.put("data").is(200)
	require.Len(t, alice.collect(), 1)
	alice.get("data").is(200)
}

func TestUpload_RepairsCorruptObject(t *testing.T) {
	alice := newFixture(t).user(openHost, "alice")
	alice.put("data").is(200)
	require.NoError(t, alice.catalog.Objects.Put(t.Context(), alice.collect()[0], strings.NewReader("dbta"), 4))
	alice.put("data").is(200)
	require.Equal(t, "data", alice.get("data").body)
	repaired := alice.collect()
	alice.put("data").is(200)
	require.Equal(t, repaired, alice.collect(), "an intact object is not written again")
}

func TestUpload_RepairsLostThumbnail(t *testing.T) {
	alice := newFixture(t).user(openHost, "alice")
	alice.put(pngImage(5)).is(200)
	require.NoError(t, alice.catalog.Objects.Delete(t.Context(), alice.collect()[1]))
	alice.put(pngImage(5)).is(200)
	require.Len(t, alice.collect(), 2)
}

func TestUpload_RechecksAccessAtCommit(t *testing.T) {
	bob := newFixture(t).user(closedHost, "bob")
	finish := bob.startPut("data")
	bob.exec(`DELETE FROM ingest.community_members`)
	finish(nil).fails(403, "not a relay member")
	deleted, err := bob.catalog.Collect(t.Context())
	require.NoError(t, err)
	require.Equal(t, 1, deleted, "a rejected upload must not wait for its reservation to expire")
	require.Empty(t, bob.collect())
}

func TestUpload_RechecksTheQuotaAfterEachStage(t *testing.T) {
	f := newFixture(t, func(f *fixture) { f.catalog.CommunityQuota = 4 << 10 }) // one file
	bob := f.user(openHost, "bob")
	finish := bob.startPut("receiving")
	written := catalog.Blob{Hash: hashOf("written"), Size: 7}
	require.NoError(t, f.catalog.Write(t.Context(), bob.id(), &written, strings.NewReader("written"), nil))
	f.user(openHost, "alice").put("first").is(200)

	finish(nil).fails(429, "storage quota")
	require.ErrorContains(t, f.catalog.Commit(t.Context(), bob.id(), &written, 1), "storage quota")
	require.Len(t, f.collect(), 1)
}

func TestUpload_StalledClientCannotFillSpool(t *testing.T) {
	const size = 64 << 10
	f := newFixture(t, func(f *fixture) { f.cfg.MaxBlobSize, f.spoolSize = size, 16*size })
	mallory, data := f.user(openHost, "mallory"), strings.Repeat("x", size)
	var resp response
	for i := 0; i < 12 && resp.status != 429; i++ {
		mallory.startPut(data)
		resp = mallory.put(data)
	}
	resp.fails(429, "too much data in concurrent uploads (maximum 128 KiB per person)")
	f.user(openHost, "alice").put(data[1:]).is(200)
}

func TestUpload_StalledClientCannotTakeEverySlot(t *testing.T) {
	f := newFixture(t, func(f *fixture) { f.cfg.MaxUploads = 8 })
	finish := f.user(openHost, "mallory").startPut("slow")
	f.user(openHost, "mallory").put("more").fails(429, "concurrent uploads (maximum 1 per person)")
	f.user(openHost, "sock puppet").startPut("slow too")
	f.user(closedHost, "alice").put("same IP address").fails(429, "concurrent uploads (maximum 2 per IP address)")
	finish(nil).is(200)
	f.user(openHost, "mallory").put("more").is(200)
}

func TestUpload_IsRateLimitedPerKey(t *testing.T) {
	f := newFixture(t, func(f *fixture) { f.cfg.UploadRate = 1 })
	f.user(openHost, "alice").put("1").is(200)
	require.NotEmpty(t, f.user(openHost, "alice").put("2").is(429).header.Get("Retry-After"))
	f.user(openHost, "bob").put("2").is(200)
}

func TestUpload_EnforcesQuotas(t *testing.T) {
	const block = 4 << 10 // the minimum that a blob counts
	f := newFixture(t, func(f *fixture) { f.catalog.KeyQuota, f.catalog.CommunityQuota = 2*block, 3*block })
	alice, bob := f.user(openHost, "alice"), f.user(openHost, "bob")
	alice.put("shared").is(200)
	results := make(chan int)
	for i := range 8 {
		go func() { results <- alice.put(strconv.Itoa(i)).status }()
	}
	statuses := map[int]int{}
	for range 8 {
		statuses[<-results]++
	}
	require.Equal(t, map[int]int{200: 1, 429: 7}, statuses)

	bob.put("shared").is(200)
	bob.put("first").is(200)
	f.user(openHost, "carol").put("second").fails(429, "community's storage quota")
	bob.put("shared", "X-SHA-256", hashOf("shared").String()).is(200)
	alice.put("second").fails(429, "8.0 KiB of 8.0 KiB")
	f.user(closedHost, "alice").put("second").is(200)

	bob.delete("first").is(204)
	usage, err := f.catalog.Usage(t.Context(), communities[openHost])
	require.NoError(t, err)
	keys := []blossom.Usage{
		{PubKey: alice.id().PubKey, Blobs: 2, Bytes: 2 * block, Quota: 2 * block},
		{PubKey: bob.id().PubKey, Blobs: 1, Bytes: block, Quota: 2 * block},
	}
	require.Equal(t, blossom.Usage{Blobs: 2, Bytes: 2 * block, Quota: 3 * block, WaitingBytes: block, Keys: keys}, usage)
	require.Len(t, f.collect(), 3)
}

func TestPreflight_ChecksSizeAndType(t *testing.T) {
	alice := newFixture(t, func(f *fixture) { f.cfg.AllowTypes = []string{"image/*"} }).user(openHost, "alice")
	head := func(length, mediaType string) response {
		return alice.do(alice.request("HEAD /upload", blossom.Upload, hashOf("x"), nil),
			"X-SHA-256", hashOf("x").String(), "X-Content-Length", length, "X-Content-Type", mediaType)
	}
	head("10", "image/png").is(200)
	head("", "image/png").fails(411, "X-Content-Length")
	head("-1", "image/png").fails(400, "X-Content-Length")
	head("9223372036854775807", "image/png").fails(413, "500 MiB")
	head("10", "text/plain; charset=utf-8").fails(415, "text/plain")
}

func TestPreflight_NeedsNoHashInTheToken(t *testing.T) {
	f := newFixture(t)
	f.user(openHost, "alice").put("secret").is(200)
	send := func(name, route, data string) response {
		return f.do(f.user(openHost, name).request(route, blossom.Upload, blossom.Hash{}, nil),
			"X-SHA-256", hashOf(data).String(), "X-Content-Length", "1")
	}
	send("bob", "HEAD /upload", "secret").is(200)
	send("bob", "HEAD /upload", "missing").is(200)
	send("", "HEAD /upload", "missing").is(401)
	send("bob", "PUT /upload", "").is(401)
}

func TestPreflight_DoesNotRevealOtherUsersFiles(t *testing.T) {
	f := newFixture(t, func(f *fixture) { f.catalog.CommunityQuota = 1 << 20 })
	f.user(openHost, "alice").put("secret").is(200)
	head := func(data string) response {
		return f.do(f.user(openHost, "mallory").request("HEAD /upload", blossom.Upload, hashOf(data), nil),
			"X-SHA-256", hashOf(data).String(), "X-Content-Length", strconv.Itoa(1<<20))
	}
	require.Equal(t, head("missing"), head("secret"))
}

func TestMirror_FetchesOnlyAllowedOrigins(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/echo/{data}", func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush() // omit Content-Length
		io.WriteString(w, r.PathValue("data")+r.Header.Get("Authorization"))
	})
	mux.HandleFunc("/truncated", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "4") })
	mux.Handle("/moved", http.RedirectHandler("/echo/data", http.StatusFound))
	mux.Handle("/escape", http.RedirectHandler("http://127.0.0.2:1/", http.StatusFound))
	origin := httptest.NewServer(mux)
	defer origin.Close()

	f := newFixture(t, func(f *fixture) { f.cfg.MirrorAllow, f.cfg.MaxBlobSize = []string{"127.0.0.1"}, 100 })
	alice := f.user(openHost, "alice")
	mirror := func(url string) response {
		body := io.MultiReader(strings.NewReader(fmt.Sprintf(`{"url":%q}`, url))) // without Content-Length
		return f.do(alice.request("PUT /mirror", blossom.Upload, hashOf("data"), body))
	}
	mirror("file:///etc/passwd").fails(400, "http or https")
	mirror("http://127.0.0.2:1/").fails(403, "not a public address")
	mirror(origin.URL+"/escape").fails(403, "not a public address")
	mirror(origin.URL+"/missing").fails(502, "404")
	mirror(origin.URL+"/truncated").fails(502, "download")
	mirror(origin.URL+"/echo/other").fails(409, "does not match")
	mux.Handle("/large", http.RedirectHandler("/echo/"+strings.Repeat("x", 101), http.StatusFound))
	mirror(origin.URL+"/large").fails(413, "limit")
	mux.HandleFunc("/declared", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "101") })
	mirror(origin.URL+"/declared").fails(413, "limit")
	mirror(origin.URL+"/moved?"+strings.Repeat("x", 16<<10)).fails(400, "JSON object")
	mirror(origin.URL + "/moved").is(200)
	require.Equal(t, "data", alice.get("data").body)
}

func TestUpload_UsesQuotaOverride(t *testing.T) {
	f := newFixture(t, func(f *fixture) { f.catalog.CommunityQuota = 1 })
	_, err := pgtest.New(t).Exec(t.Context(),
		`UPDATE ingest.communities SET quotas = '{"media-size": 4096}' WHERE id = $1`, communities[openHost])
	require.NoError(t, err)
	f.user(openHost, "alice").put("first").is(200)
	f.user(openHost, "alice").put("second").fails(429, "quota of 4.0 KiB")
	f.user(closedHost, "alice").put("first").fails(429, "quota of 1 B")
}

func TestUpload_ChargesAgentsToTheirOwner(t *testing.T) {
	for reason, limit := range map[string]option{
		"too many uploads": func(f *fixture) { f.cfg.UploadRate = 1 },
		"storage quota":    func(f *fixture) { f.catalog.KeyQuota = 4 << 10 },
	} {
		t.Run(reason, func(t *testing.T) {
			f := newFixture(t, limit)
			f.exec(`INSERT INTO ingest.agents (community_id, pubkey, owner) VALUES (1, $1, $3), (1, $2, $3)`,
				key("bot"), key("other bot"), key("alice"))
			f.user(openHost, "bot").put("1").is(200)
			f.user(openHost, "other bot").put("2").fails(429, reason)
			f.user(openHost, "alice").put("2").fails(429, reason)
			f.user(openHost, "bob").put("2").is(200)
		})
	}
}
