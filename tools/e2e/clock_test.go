//go:build integration

package e2e_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// fakeDatabaseClock puts the test's database on a server that preloads testdata/clock.c. The returned function
// sets that server's clock to a number of days ahead of the real time. Go programs keep the real time.
func fakeDatabaseClock(t *testing.T) func(daysAhead int) {
	t.Helper()
	if _, err := exec.LookPath("cc"); err != nil || runtime.GOOS != "linux" {
		prereq.Missing(t, "a C compiler on Linux")
	}
	dir, err := os.MkdirTemp("", "clock-") //nolint:usetesting // Postgres may run as another user
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	require.NoError(t, os.Chmod(dir, 0o755))
	link := filepath.Join(dir, "days")
	set := func(daysAhead int) {
		require.NoError(t, os.Symlink(strconv.Itoa(daysAhead), link+".new"))
		require.NoError(t, os.Rename(link+".new", link))
	}
	set(0)
	library := filepath.Join(dir, "clock.so")
	output, err := exec.CommandContext(t.Context(), "cc", "-shared", "-fPIC", "-DCLOCK_LINK="+strconv.Quote(link),
		"-o", library, "testdata/clock.c").CombinedOutput()
	require.NoError(t, err, string(output))
	bin := filepath.Dir(pgtest.Program(t, "pg_dump"))
	script := fmt.Sprintf("#!/bin/sh\nLD_PRELOAD=%s exec %s/postgres \"$@\"\n", library, bin)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "postgres"), []byte(script), 0o755))
	require.NoError(t, os.Symlink(filepath.Join(bin, "initdb"), filepath.Join(dir, "initdb")))
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	pgtest.Isolate(t)
	return set
}

// inventory counts what the community must not lose.
func (co *company) inventory() map[string]int64 {
	counts := map[string]int64{}
	for _, rows := range []string{
		"ingest.events WHERE kind = 9 AND pubkey <> '\\x" + nostrtest.PubKey(e2e.RelayKey).String() + "' AND",
		"ingest.channels WHERE archived_at IS NULL AND", "ingest.credentials WHERE kind <> 'session' AND",
		"ingest.community_members WHERE", "ingest.channel_members WHERE", "ingest.people WHERE", "ingest.invites WHERE",
		"ingest.reminders WHERE", "ingest.banned_pubkeys WHERE", "media.blobs WHERE", "workflow.definitions WHERE",
	} {
		counts[rows] = co.count("SELECT FROM " + rows + " community_id = @community")
		require.NotZero(co, counts[rows], rows)
	}
	return counts
}

func (co *company) diagnose() string {
	status, err := api.GetStatus.Call(co.Context(), co.c.Operator(co), api.StatusQuery{Diagnose: true})
	require.NoError(co, err)
	return string(status)
}

func TestClock_400DaysAheadDestroysNothing(t *testing.T) {
	setClock := fakeDatabaseClock(t)
	c := e2e.New(t, e2e.Configure(allowLoopbackProviders))
	co := newCompany(t, c)
	ada := co.signIn("ada")
	owner := co.dial("owner")
	channel := nostrtest.Channel(uuid.New().String())
	chat := nostrtest.Kind(nostr.KindChat)
	tomorrow := strconv.FormatInt(time.Now().Add(24*time.Hour).Unix(), 10)
	owner.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), channel,
		nostrtest.Tag("name", "ops"), nostrtest.Tag("ttl", "86400"))
	owner.MustPublish(nostrtest.Kind(nostr.KindPutUser), channel, nostrtest.Tag("p", ada.PubKey().String()))
	const content = "minutes of the meeting"
	file, err := co.as(co.owner).HTTP().Upload(t.Context(), blossom.Upload, strings.NewReader(content),
		int64(len(content)), sha256.Sum256([]byte(content)))
	require.NoError(t, err)
	owner.MustPublish(chat, channel, attaching(file))
	owner.MustPublish(chat, channel, nostrtest.Tag("expiration", tomorrow))
	owner.MustPublish(remindIn(24*3600, "tomorrow")...)
	id := nostrtest.Tag("d", uuid.New().String())
	owner.MustPublish(nostrtest.Kind(nostr.KindWorkflow), channel, id, nostrtest.Content(
		"name: tick\ntrigger: {on: schedule, interval: 1m}\nsteps: [{id: a, action: send_message, text: tick}]"))
	_, err = api.CreateToken.Call(t.Context(), co.as(co.owner),
		api.TokenRequest{Name: "script", Grant: api.Grant{Scopes: []string{api.ScopeMessagesRead}}})
	require.NoError(t, err)
	_, err = api.CreateInvite.Call(t.Context(), co.as(co.owner), api.InviteRequest{})
	require.NoError(t, err)
	co.count(`INSERT INTO ingest.banned_pubkeys (community_id, pubkey, reason, decided_by, expires_at)
		VALUES (@community, sha256('a'), '', sha256('b'), now() + interval '7 days')`)
	c.PutMember(t, co.host, "leaver")
	owner.MustPublish(nostrtest.Kind(nostr.KindBan), pTag("leaver"))
	c.Set(t, co.host, api.Settings{RetentionDays: new(30)})
	co.count(`UPDATE ingest.communities SET retention_due_at = now(), retention_starts_at = NULL WHERE id = @community`)
	c.Settle(t, co.host)
	before := co.inventory()

	setClock(400)
	require.NoError(t, jobtest.Settle(t))
	// Settle only starts the renewal. If Kill interrupted it, the next one would be five minutes later.
	co.await(func() bool { // a renewal has written its times by the wrong clock
		return co.count(`SELECT FROM ingest.leases WHERE community_id = @community AND until > now()`) == 1
	})
	for _, name := range []string{"ingest-1", "media-1", "audit-1", "workflow-1"} { // as if it were wrong at boot
		c.Kill(t, name)
		c.Restart(t, name)
	}
	require.NoError(t, jobtest.Settle(t))
	require.Contains(t, co.diagnose(), "400 days ahead of the confirmed time, so deletion by age is held back")

	setClock(0)
	c.Settle(t, co.host)
	require.Equal(t, before, co.inventory())
	require.NotContains(t, co.diagnose(), "clock")
	for what, condition := range map[string]string{
		"the next sweep": `ingest.communities WHERE id = @community
			AND retention_due_at BETWEEN now() AND now() + interval '1 day'`,
		"the next renewal": `ingest.people WHERE community_id = @community AND renew_at <= now() + interval '5 minutes'`,
		"the lease's end": `ingest.leases WHERE community_id = @community
			AND until BETWEEN now() AND now() + interval '32 hours'`,
	} {
		require.EqualValues(t, 1, co.count("SELECT FROM "+condition), what)
	}
	require.NoError(t, co.enter(ada))
	body, _, err := co.as(ada).HTTP().Download(t.Context(), file.SHA256.String())
	require.NoError(t, err)
	downloaded, err := io.ReadAll(body)
	require.NoError(t, err)
	require.NoError(t, body.Close())
	require.Equal(t, content, string(downloaded))

	next := time.Now().Truncate(time.Minute).Add(time.Minute).Unix()
	ran := fmt.Sprintf(`SELECT FROM workflow.runs WHERE community_id = @community AND status = 'completed'
		AND triggered_at >= to_timestamp(%d)`, next)
	jobtest.Eventually(t, func() bool { return co.count(ran) > 0 }, 3*time.Minute, time.Second, "the next scheduled run")
}
