package operator

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/apiary/internal/backup"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

const teamHost = "team.example"

// journalSite is a relay whose community has the owner alice, and a private channel with bob and carol.
type journalSite struct {
	*relay

	db      *pgxpool.Pool
	url     string
	stop    context.CancelFunc
	restore Restore
}

// siteAt returns a stopped relay with the given database and data directory.
func siteAt(t *testing.T, url, dataDir string) *journalSite {
	t.Helper()
	s := &journalSite{relay: newRelay(t), url: url}
	s.host.DataDir = dataDir
	s.useDatabase(url)
	var err error
	s.db, err = pgxpool.New(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(s.db.Close)
	s.restore.Data = dataDir
	s.restore.URL = config.NewSecret(url)
	return s
}

func newJournalSite(t *testing.T) *journalSite {
	t.Helper()
	s := siteAt(t, pgtest.URL(t), t.TempDir())
	s.serve()
	s.operate("create " + teamHost + " --owner " + hexKey("alice"))
	s.publish("alice", nostr.KindCreateChannel, nostrtest.Channel("plans"), nostrtest.Tag("private"))
	for _, name := range []string{"bob", "carol"} {
		s.operate("member-add " + teamHost + " " + hexKey(name))
		s.publish("alice", nostr.KindPutUser, nostrtest.Channel("plans"), nostrtest.Tag("p", hexKey(name)))
		s.publish(name, nostr.KindChat, nostrtest.Channel("plans"), nostrtest.Content("from "+name))
	}
	return s
}

func (s *journalSite) serve() {
	var ctx context.Context
	ctx, s.stop = context.WithCancel(s.Context())
	s.Cleanup(s.stop)
	s.startWith(ctx)
}

// elsewhere returns a stopped relay with the same object store and archive, and an empty database.
func (s *journalSite) elsewhere() *journalSite {
	other := siteAt(s.T, pgtest.Empty(s.T), s.host.DataDir)
	other.restore.File = s.restore.File
	other.restore.Identity = s.restore.Identity
	return other
}

func (s *journalSite) operate(line string) { s.direct(s.doctor.Ingest).run(line) }

func (s *journalSite) client(cfg sdk.Config) *sdk.Client {
	cfg.URL = "http://" + teamHost
	cfg.Addr = s.gateway
	c := sdk.New(cfg)
	s.Cleanup(c.Close)
	return c
}

func (s *journalSite) as(name string) *sdk.Client {
	return s.client(sdk.Config{Key: nostrtest.Key(name)})
}

func (s *journalSite) publish(name string, kind nostr.Kind, opts ...nostrtest.Option) {
	opts = append(opts, nostrtest.Kind(kind), nostrtest.CreatedAt(time.Now().Unix()))
	c := s.as(name)
	defer c.Close()
	_, err := c.Publish(s.Context(), nostrtest.Event(s.T, name, opts...))
	require.NoError(s, err)
}

func (s *journalSite) count(from string, args ...any) (n int) {
	require.NoError(s, s.db.QueryRow(s.Context(), "SELECT count(*) FROM "+from, args...).Scan(&n))
	return n
}

func (s *journalSite) awaitNone(from string, args ...any) {
	s.Helper()
	require.EventuallyWithT(s, func(ct *assert.CollectT) {
		var n int
		require.NoError(ct, s.db.QueryRow(s.Context(), "SELECT count(*) FROM "+from, args...).Scan(&n))
		require.Zero(ct, n, from)
	}, time.Minute, 20*time.Millisecond)
}

const messagesOf = `ingest.events WHERE kind = 9 AND pubkey = decode($1, 'hex')`

func (s *journalSite) backUp() {
	identity, err := age.GenerateX25519Identity()
	require.NoError(s, err)
	s.restore.File = filepath.Join(s.TempDir(), "archive")
	s.restore.Identity = filepath.Join(s.TempDir(), "key")
	require.NoError(s, os.WriteFile(s.restore.Identity, []byte(identity.String()), 0o600))
	out, err := run(s.Context(), &Backup{
		File: s.restore.File, Recipient: []string{identity.Recipient().String()}, NoKeys: true,
		StorageFlags: s.restore.StorageFlags,
	})
	require.NoError(s, err, out)
}

// lose stops the relay once the object store has its journal, and returns its successor.
func (s *journalSite) lose() *journalSite {
	s.awaitNone(`commitlog.journal WHERE NOT stored`)
	s.stop()
	return s.elsewhere()
}

func (s *journalSite) tryRestore(flags JournalFlags) (string, error) {
	c := s.restore
	c.JournalFlags = flags
	return run(s.Context(), &c)
}

func (s *journalSite) mustRestore(flags JournalFlags) string {
	s.Helper()
	out, err := s.tryRestore(flags)
	require.NoError(s, err, out)
	return out
}

// refusesRestore returns the output of a restore that must name a flag, and change nothing.
func (s *journalSite) refusesRestore(flags JournalFlags, flag string) string {
	s.Helper()
	out, err := s.tryRestore(flags)
	require.ErrorContains(s, err, flag, out)
	require.Zero(s, s.count(`ingest.communities`))
	return out
}

func (s *journalSite) awaitReplay() {
	s.awaitNone(`ingest.communities WHERE archived_at IS NOT NULL`)
}

func (s *journalSite) reads(c *sdk.Client) bool {
	page, err := c.History(s.Context(), "plans", sdk.Page{Limit: 10})
	return err == nil && len(page.Messages) > 0
}

func TestRestore_RepeatsErasuresAndRevocations(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	ctx := t.Context()
	request := api.TokenRequest{Name: "ci", Grant: api.Grant{Scopes: []string{api.ScopeMessagesRead}}}
	revoked, err := api.CreateToken.Call(ctx, s.as("carol"), request)
	require.NoError(t, err)
	kept, err := api.CreateToken.Call(ctx, s.as("carol"), request)
	require.NoError(t, err)
	webhook, err := api.CreateWebhook.Call(ctx, s.as("alice"), api.WebhookRequest{Channel: "plans", Name: "alerts"})
	require.NoError(t, err)
	s.backUp()

	s.operate("erase " + teamHost + " " + hexKey("bob") + " --yes")
	_, err = api.RevokeToken.Call(ctx, s.as("carol"), api.TokenRef{ID: revoked.ID})
	require.NoError(t, err)
	_, err = api.RevokeWebhook.Call(ctx, s.as("alice"), api.WebhookRef{ID: webhook.ID})
	require.NoError(t, err)
	s.operate("archive " + teamHost)
	s.operate("delete " + teamHost + " --owner " + hexKey("alice"))
	s.awaitNone(`(SELECT FROM ingest.communities UNION ALL SELECT FROM commitlog.purges) AS remains`)
	require.Zero(t, s.count(`commitlog.journal`))

	out := s.refusesRestore(JournalFlags{}, "--journal=apply")
	require.Contains(t, out, "erase "+hexKey("bob"))
	require.Contains(t, out, "revoke the token or session "+revoked.ID)
	s.refusesRestore(JournalFlags{Journal: answerApply, Except: []string{hexKey("bbo")}}, "--except")
	s.mustRestore(JournalFlags{Journal: answerApply})
	s.awaitNone(`ingest.replays`)
	require.Equal(t, 1, s.count(`ingest.communities WHERE archived_at IS NOT NULL`), "it was archived since the backup")
	s.operate("unarchive " + teamHost)

	require.Eventually(t, func() bool { return s.reads(s.client(sdk.Config{Token: kept.Secret})) },
		time.Minute, 200*time.Millisecond)
	require.False(t, s.reads(s.client(sdk.Config{Token: revoked.Secret})))
	require.False(t, s.reads(s.as("bob")))
	require.Zero(t, s.count(`workflow.webhooks`))
	s.awaitNone(messagesOf, hexKey("bob"))
	require.Equal(t, 1, s.count(messagesOf, hexKey("carol")))
}

func TestRestore_VoidsReplacedSecretsAndDeletesBots(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	ctx := t.Context()
	alice := s.as("alice")
	bot := nostrtest.PubKey("bot") // this relay has no escrow secret, with which it could create one
	_, err := s.db.Exec(ctx, `INSERT INTO ingest.bots (community_id, pubkey, name, sealed_key)
SELECT community_id, $1, 'Deploys', 'sealed' FROM ingest.community_hosts WHERE host = $2`, bot[:], teamHost)
	require.NoError(t, err)
	webhook, err := api.CreateWebhook.Call(ctx, alice, api.WebhookRequest{Channel: "plans", Name: "alerts"})
	require.NoError(t, err)
	const source = "name: hook\ntrigger: {on: webhook}\nsteps: [{id: say, action: send_message, text: hello}]\n"
	workflow, err := alice.ApplyWorkflow(ctx, "plans", source, sdk.ApplyOptions{})
	require.NoError(t, err)
	s.backUp()

	_, err = api.DeleteBot.Call(ctx, alice, api.BotRef{Bot: bot})
	require.NoError(t, err)
	_, err = api.RotateWebhook.Call(ctx, alice, api.WebhookRef{ID: webhook.ID})
	require.NoError(t, err)
	_, err = alice.ApplyWorkflow(ctx, "plans", source, sdk.ApplyOptions{RotateSecrets: true})
	require.NoError(t, err)

	next := s.lose()
	next.mustRestore(JournalFlags{Journal: answerApply})
	const leaked = `(SELECT secret_hash FROM workflow.webhooks UNION ALL SELECT secret_hash FROM workflow.definitions) AS s
WHERE secret_hash IN (sha256($1), sha256($2))`
	old := []any{[]byte(webhook.Secret), []byte(workflow.WebhookSecret)}
	require.Equal(t, 2, next.count(leaked, old...))
	next.serve()
	next.awaitReplay()
	require.Zero(t, next.count(leaked, old...))
	require.Equal(t, 1, next.count(`workflow.webhooks`), "the webhook keeps its threads")
	require.Zero(t, next.count(`ingest.bots`))
}

func TestRestore_AsksNothingAboutAReversedAct(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	s.operate("offboard " + teamHost + " " + hexKey("dave") + " --yes") // the archive has this one
	s.backUp()
	carol := []nostrtest.Option{nostrtest.Channel("plans"), nostrtest.Tag("p", hexKey("carol")), nostrtest.Content("2")}
	s.publish("alice", nostr.KindRemoveUser, carol...)
	s.awaitNone(`commitlog.journal WHERE NOT stored`)
	s.publish("alice", nostr.KindPutUser, carol...)
	s.operate("member-add " + teamHost + " " + hexKey("bob") + " --role admin")

	next := s.lose()
	require.NotContains(t, next.mustRestore(JournalFlags{}), "since the backup")
	require.Zero(t, next.count(`ingest.communities WHERE archived_at IS NOT NULL`))
}

func TestRestore_EndsTheRoleOfSomeoneWhoWasRemovedAndHasReturned(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	carol := []nostrtest.Option{nostrtest.Channel("plans"), nostrtest.Tag("p", hexKey("carol")), nostrtest.Content("2")}
	s.publish("alice", nostr.KindPutUser, append(carol, nostrtest.Tag("role", "admin"))...)
	s.backUp()
	s.publish("alice", nostr.KindRemoveUser, carol...)
	s.publish("alice", nostr.KindPutUser, carol...)

	next := s.lose()
	require.Contains(t, next.mustRestore(JournalFlags{Journal: answerApply}), "reset the role of")
	next.serve()
	next.awaitReplay()
	require.Zero(t, next.count(`ingest.channel_members WHERE role = 'admin'`))
	require.True(t, next.reads(next.as("carol")))
}

func TestRestore_CanUndoAnErasure(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	s.backUp()
	s.operate("erase " + teamHost + " " + hexKey("bob") + " --yes")
	s.operate("member-remove " + teamHost + " " + hexKey("carol"))

	skipping := s.lose()
	skipping.mustRestore(JournalFlags{Journal: answerSkip})
	require.Zero(t, skipping.count(`ingest.replays`))
	out, err := run(t.Context(), &Journal{StorageFlags: skipping.restore.StorageFlags})
	require.NoError(t, err, "the decision is remembered: %s", out)

	next := s.elsewhere()
	next.mustRestore(JournalFlags{Journal: answerApply, Except: []string{hexKey("bob")}})
	require.Equal(t, 1, next.count(`ingest.communities WHERE archived_at IS NOT NULL`), "carol must not get in first")
	next.serve()
	next.awaitReplay()
	require.True(t, next.reads(next.as("bob")))
	require.False(t, next.reads(next.as("carol")))
}

func TestRestore_HonorsALegalHold(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	s.backUp()
	s.operate("erase " + teamHost + " " + hexKey("bob") + " --yes")
	s.operate("set " + teamHost + " legal_hold=true")

	next := s.lose()
	require.Contains(t, next.mustRestore(JournalFlags{Journal: answerApply}), "a legal hold keeps the data")
	next.serve()
	next.awaitReplay()
	require.Equal(t, 1, next.count(`ingest.communities WHERE legal_hold`))
	require.Zero(t, next.count(`ingest.vanished`))
	require.True(t, next.reads(next.as("carol")))
	require.False(t, next.reads(next.as("bob")))

	next.operate("set " + teamHost + " legal_hold=false")
	out, err := run(t.Context(), &Journal{JournalFlags{Journal: answerApply}, next.restore.StorageFlags})
	require.NoError(t, err, out)
	next.awaitNone(messagesOf, hexKey("bob"))
}

func TestRestore_IgnoresAStagingCopy(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	s.backUp()
	s.awaitNone(`commitlog.journal WHERE NOT stored`)
	staging := s.elsewhere()
	staging.mustRestore(JournalFlags{})
	staging.serve()
	staging.operate("member-remove " + teamHost + " " + hexKey("bob"))
	staging.lose()
	s.operate("member-remove " + teamHost + " " + hexKey("carol"))
	next := s.lose()

	out := next.refusesRestore(JournalFlags{Journal: answerApply}, "--allow-incomplete-journal")
	require.Contains(t, out, "remove "+hexKey("carol"))
	require.NotContains(t, out, hexKey("bob"))
	_, history, _ := strings.Cut(out, "--trust-history=")
	trusting := JournalFlags{TrustHistory: []string{strings.TrimSpace(history)}}
	require.Contains(t, next.refusesRestore(trusting, "--journal=apply"), "remove "+hexKey("bob"))

	_, err := run(t.Context(), &Objects{TakeOwnership: true, StorageFlags: s.restore.StorageFlags})
	require.NoError(t, err)
	out = next.mustRestore(JournalFlags{Journal: answerApply})
	require.Contains(t, out, "remove "+hexKey("carol"))
	require.NotContains(t, out, hexKey("bob"))
}

func TestRestore_NeedsAConfirmationWithoutAnAuthenticJournal(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	s.backUp()
	var uuid string
	require.NoError(t, s.db.QueryRow(t.Context(), `SELECT uuid::text FROM ingest.communities`).Scan(&uuid))
	next := s.lose()
	media := filepath.Join(s.host.DataDir, "media")

	act := journal.Act{Kind: journal.Erase, Target: hexKey("alice"), At: time.Now().UnixMicro()}
	key, content := journal.Seal([]byte("another secret"), uuid, "1", act)
	require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(media, key)), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(media, key), content, 0o600))
	out := next.refusesRestore(JournalFlags{Journal: answerApply}, "--allow-incomplete-journal")
	require.Contains(t, out, "forged or damaged")
	next.mustRestore(JournalFlags{Journal: answerApply, AllowIncompleteJournal: true})
	require.Zero(t, next.count(`ingest.replays`))

	require.NoError(t, os.RemoveAll(filepath.Join(media, "journal")))
	next = s.elsewhere()
	out = next.refusesRestore(JournalFlags{}, "--allow-incomplete-journal")
	require.Contains(t, out, "the object store has no journal of "+teamHost)
	next.mustRestore(JournalFlags{AllowIncompleteJournal: true})
}

func TestJournal_RepeatsWhatARecoveryHasLost(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	dump, err := exec.CommandContext(t.Context(), pgtest.Program(t, "pg_dump"), "--format=custom", s.url).Output()
	require.NoError(t, err)
	s.operate("erase " + teamHost + " " + hexKey("bob") + " --yes")
	next := s.lose()
	load := exec.CommandContext(t.Context(), pgtest.Program(t, "pg_restore"), "--single-transaction", "--dbname", next.url)
	load.Stdin = bytes.NewReader(dump)
	loaded, err := load.CombinedOutput()
	require.NoError(t, err, "%s", loaded)
	next.serve()
	require.True(t, next.reads(next.as("bob")))

	c := &Journal{StorageFlags: next.restore.StorageFlags}
	out, err := run(t.Context(), c)
	require.Equal(t, command.Usage, command.CodeOf(err))
	require.Contains(t, out, "erase "+hexKey("bob"))
	c.Journal = answerApply
	out, err = run(t.Context(), c)
	require.NoError(t, err, out)
	next.awaitReplay()
	next.awaitNone(messagesOf, hexKey("bob"))
	require.Eventually(t, func() bool { return next.reads(next.as("carol")) }, time.Minute, 200*time.Millisecond)
	require.False(t, next.reads(next.as("bob")))

	out, err = run(t.Context(), c)
	require.NoError(t, err)
	require.Contains(t, out, "no changes to repeat")
}

func TestQuestioner_TakesOnlyTheTypedAnswers(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{
		"continue\napply\n": answerApply, "continue\nskip\n": answerSkip, "continue\ny\n": "", "apply\n": "", "": "",
	} {
		q := questioner{env: command.Env{Err: io.Discard}, answers: bufio.NewReader(strings.NewReader(typed))}
		apply, err := q.decide(t.Context(), []backup.Change{{}}, []string{"a gap"})
		require.Equal(t, want == "", err != nil, typed)
		require.Equal(t, want == answerApply, apply, typed)
	}
}
