package buzz

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/importer"
	"github.com/apiary-relay/apiary/services/apiary/internal/importer/importertest"
)

// sqlTeam is a community in which Ann is the owner and the only member of an open channel. The SQL function hex
// returns a user's key.
const sqlTeam = `
CREATE FUNCTION key(name text) RETURNS bytea LANGUAGE sql RETURN sha256(name::bytea);
CREATE FUNCTION hex(name text) RETURNS text LANGUAGE sql RETURN encode(key(name), 'hex');
CREATE PROCEDURE post(author text, kind integer, channel text, tags jsonb, content text DEFAULT 'secret')
LANGUAGE sql AS $$
    INSERT INTO events (id, pubkey, created_at, kind, tags, content, channel_id)
    VALUES (key(content), key(author), now(), kind, tags, content, uid(channel))
$$;
CREATE PROCEDURE govern(document text, rules jsonb) LANGUAGE sql AS $$
    INSERT INTO audit_log (action, detail) VALUES ('governance_changed', jsonb_build_object('document', document,
        'state', jsonb_build_object('content', jsonb_build_object('body', jsonb_build_object('rules', rules))::text)))
$$;
CREATE FUNCTION h(channel text) RETURNS jsonb LANGUAGE sql
RETURN jsonb_build_array(jsonb_build_array('h', uid(channel)));
INSERT INTO relay_members (pubkey, role) VALUES (hex('ann'), 'owner');
INSERT INTO channels (id, name, channel_type, visibility) VALUES (uid('ops'), 'ops', 'stream', 'open');
INSERT INTO channel_members (channel_id, pubkey, role) VALUES (uid('ops'), key('ann'), 'owner');
CALL post('relay', 13534, NULL, '[]', 'state')`

// Changes to sqlTeam.
const (
	banAnn   = `INSERT INTO community_bans (pubkey, banned) VALUES (key('ann'), true);`
	eraseAnn = `INSERT INTO user_deletion_fences VALUES (hex('ann'), NULL);`
	invite   = `INSERT INTO relay_invites (token_hash, created_by, expires_at) VALUES ('', hex('ann'), '3000-01-01');`
	// define adds Ann's workflow, and announce her repository.
	define = `INSERT INTO workflows (id, owner_pubkey, channel_id) VALUES (uid('w'), key('ann'), uid('ops'));
CALL post('ann', 30620, 'ops', h('ops') || jsonb_build_array(jsonb_build_array('d', uid('w'))),
    '{name: secret, trigger: {on: webhook}, steps: [{id: a, action: delay, duration: 1}]}');`
	announce = `INSERT INTO git_repo_names (repo_id, owner_pubkey) VALUES ('site', hex('ann'));
CALL post('ann', 30617, NULL, jsonb_build_array('["d", "site"]'::jsonb,
    jsonb_build_array('` + kind.RepositoryChannelTag + `', uid('ops'))));`
	// attach has Ann attach a file in the channel, and link has her link to it outside.
	attach = `CALL post('ann', 9, 'ops', h('ops') || jsonb_build_array(jsonb_build_array('imeta',
    'url https://team.test/media/' || hex('file'), 'x ' || hex('file'))), 'attached');`
	link = `CALL post('ann', 1, NULL, '[]', 'secret https://team.test/media/' || hex('file'));`
)

// newSource returns a connection to a database of Buzz's that holds sqlTeam.
func newSource(t *testing.T) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), pgtest.Empty(t))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close(context.WithoutCancel(t.Context())) })
	for _, name := range []string{"buzz.sql", "buzz_later.sql", "buzz_today.sql"} {
		script, err := os.ReadFile("../../../cmd/apiary/testdata/" + name)
		require.NoError(t, err)
		_, err = conn.Exec(t.Context(), string(script))
		require.NoError(t, err)
	}
	_, err = conn.Exec(t.Context(), sqlTeam)
	require.NoError(t, err)
	return conn
}

// newCopier returns a copier that sees the source after a change, which ends with the test.
func newCopier(t *testing.T, source *pgx.Conn, change string) *copier {
	t.Helper()
	tx, err := source.Begin(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { tx.Rollback(context.WithoutCancel(t.Context())) })
	_, err = tx.Exec(t.Context(), change)
	require.NoError(t, err)
	return &copier{
		Import: &Import{Buzz: sourceFlags{SourceHost: "team.test"}}, tx: tx, bucket: objstore.Dir(t.TempDir()),
		env: command.Env{Out: io.Discard, Err: io.Discard},
	}
}

func TestInspect_StopsAtRulesThatItCannotKeep(t *testing.T) {
	t.Parallel()
	source := newSource(t)
	for _, tt := range []struct {
		change, want string
		open         bool
	}{
		{change: `ALTER TABLE communities DROP deletion_state`, want: "no Buzz schema"},
		{change: `CREATE TABLE _sqlx_migrations AS SELECT 7 AS version, false AS success`, want: "7 of Buzz's database"},
		{change: `UPDATE communities SET deletion_state = 'deleting'`, want: "found no community"},
		{change: `UPDATE communities SET archived_at = now()`, want: "is archived in Buzz"},
		{change: `UPDATE communities SET requires_nip_fi = true`, want: "a member's key would be enough"},
		{change: `INSERT INTO community_nip_fi_issuers (issuer) VALUES ('a')`, want: "would admit any key", open: true},
		{change: `UPDATE communities SET nip_fi_allowlist_enabled = true`, want: "or an allowlist"},
		{change: `UPDATE channels SET admin_adds = true, visibility = 'private'`, want: "--buzz.waive admin_adds"},
		{change: announce + `UPDATE channels SET admin_adds = true`, want: `access to the channels "ops"`},
		{change: announce + `UPDATE channel_members SET role = 'member'`, want: "--buzz.waive git_announcer"},
		{change: announce + `DELETE FROM channel_members`, want: "can force-push to their own"},
		{change: announce + `CALL govern('floor', '[{}]')`, want: "--buzz.waive git_rules"},
		{change: `DELETE FROM events`, want: "nothing to import"},
		{change: `CREATE TABLE blocks AS SELECT key('ann') AS pubkey`, want: "restrict access: blocks;"},
		{change: `ALTER TABLE channels ADD hidden boolean`, want: "restrict access: channels.hidden;"},
		{change: `UPDATE channels SET visibility = 'staff'`, want: "restrict access: channels.visibility=staff;"},
	} {
		t.Run(tt.want, func(t *testing.T) {
			im := newCopier(t, source, tt.change)
			im.Buzz.Open = tt.open
			require.ErrorContains(t, im.inspect(t.Context()), tt.want)
		})
	}
}

// describe returns a line for each record of s, and for each item that it leaves out.
func describe(s state) string {
	var text strings.Builder
	for _, r := range s.records {
		fmt.Fprintf(&text, "+%s %s\n", typeNames[r.GetType()], r.GetEvents())
	}
	for _, item := range s.skipped {
		fmt.Fprintf(&text, "-%s: %s\n", item.itemType, item.reason)
	}
	return text.String()
}

func TestInspect_GrantsOnlyWhatBuzzDoes(t *testing.T) {
	t.Parallel()
	source := newSource(t)
	const private = `UPDATE channels SET visibility = 'private';`
	const deleted = `UPDATE channels SET deleted_at = now();`
	const timeOut = `INSERT INTO community_bans (pubkey, muted_until) VALUES (key('ann'), '3000-01-01');`
	for name, tt := range map[string]struct{ change, want, unwanted string }{
		"ban":             {banAnn, "-members: the user is banned", "+members"},
		"ban in channel":  {banAnn, "-channel members: the user is banned", "+channel members"},
		"timeout":         {timeOut, "+timeouts", "+bans"},
		"deleted user":    {eraseAnn + timeOut, "+bans", "+timeouts"},
		"former member":   {`DELETE FROM relay_members`, "not a member of the community", "+channel members"},
		"deleted channel": {deleted, "-channels: the channel was deleted", "+channels"},
		"empty channel":   {private + banAnn, "has no member with access", "+channels"},
		"private channel": {private, `["private"]`, `["restricted"]`},
		"unlisted":        {`UPDATE channels SET unlisted = true`, `["private"]`, `["restricted"]`},
		"guest":           {`UPDATE channel_members SET role = 'guest'`, "+channel members", "-channel members"},
		"join role":       {`UPDATE channels SET join_role = 'guest'`, `["join_role","guest"]`, `["closed"]`},
		"writer":          {`UPDATE channel_members SET role = 'writer'`, "every role here can read", "+channel members"},
		"group":           {`UPDATE channels SET channel_type = 'group'`, "one of Buzz's groups", "+channels"},
		"system":          {`UPDATE channels SET channel_type = 'system'`, `["t","system"]`, `["private"]`},
		"admin adds": {
			`UPDATE channels SET admin_adds = true`, `["closed"],["restricted"],["join_role","guest"]`, `["private"]`,
		},
		"labels":           {`UPDATE channels SET labels = '{a,group}'`, `["t","stream"],["t","a"],["P"`, `"group"`},
		"default":          {`UPDATE channels SET auto_join = true`, "+default channels", "-default"},
		"closed default":   {`UPDATE channels SET auto_join = true, admin_adds = true`, "+channels", "default"},
		"unlisted default": {`UPDATE channels SET auto_join = true, unlisted = true`, "-default channels", "+default"},
		"endless invite":   {invite + `UPDATE relay_invites SET expires_at = NULL`, "+invites", "-invites"},
		"moved repository": {
			announce + `UPDATE git_repo_names SET channel_id = uid('x')`, "another channel", "+repositories",
		},
		"lifted rules":    {announce + `CALL govern('floor', '[{}]'); CALL govern('floor', '[]')`, "+repositories", "-repo"},
		"invite":          {invite, "+invites", "-invites"},
		"revoked invite":  {invite + `UPDATE relay_invites SET revoked_at = now()`, "it was revoked", "+invites"},
		"paused invite":   {invite + timeOut, "banned or timed out", "+invites"},
		"member's invite": {invite + `UPDATE relay_members SET role = 'member'`, "no longer an owner", "+invites"},
		"workflow":        {define, "+workflows", "-workflows"},
		"forged workflow": {define + `UPDATE workflows SET owner_pubkey = key('bo')`, "no event defines it", "+workflows"},
		"repository":      {announce, "+repositories", "-repositories"},
		"taken name": {
			announce + `UPDATE git_repo_names SET owner_pubkey = hex('bo')`, "nobody can fetch it", "+repositories",
		},
	} {
		t.Run(name, func(t *testing.T) {
			im := newCopier(t, source, tt.change)
			require.NoError(t, im.inspect(t.Context()))
			require.Contains(t, describe(im.state), tt.want)
			require.NotContains(t, describe(im.state), tt.unwanted)
		})
	}
}

// dryRun calls do once im has read the source and is connected to the community at host.
func dryRun(t *testing.T, im *copier, relay importertest.Relay, host string, do func() error) error {
	t.Helper()
	relay.Parse(t, &im.DestinationFlags, host, "--dry-run", "--media", relay.Ingest, "--work-dir", t.TempDir())
	require.NoError(t, im.inspect(t.Context()))
	return im.Open(t.Context(), im.env, func(to *importer.Destination) error {
		im.to = to
		im.records = &recordSync{env: im.env, to: to, imported: map[recordKey][]byte{}}
		return do()
	})
}

func TestRun_ShowsNothingToNewReaders(t *testing.T) {
	t.Parallel()
	source := newSource(t)
	relay := importertest.Start(t)
	for host, want := range map[string]string{
		"open": "anybody could read", "public": "may have been closed", "closed": "has no access in Buzz",
	} {
		relay.Create(t, host+".test", host)
		t.Run(host, func(t *testing.T) {
			im := newCopier(t, source, "")
			err := dryRun(t, im, relay, host+".test", func() error { return im.run(t.Context()) })
			require.ErrorContains(t, err, want)
		})
	}

	t.Run("removed member", func(t *testing.T) {
		im := newCopier(t, source, "")
		require.NoError(t, dryRun(t, im, relay, "closed.test", func() error {
			im.records.imported[recordKey{memberRecord, "", "bo"}] = []byte{1}
			return im.revoke(t.Context())
		}))
		require.EqualValues(t, 1, im.to.Report.Of("members").Removed)
	})

	const post = `CALL post('ann', 9, 'ops', h('ops'));`
	for _, tt := range [][2]string{
		{post + `UPDATE channels SET deleted_at = now()`, "the channel was deleted"},
		{post + eraseAnn, "its author was deleted"},
		{`CALL post('ann', 8999, NULL, '[]')`, "does not know who may read kind 8999"},
		{`CALL post('ann', 1, 'ops', '[]')`, "would be readable outside"},
		{announce + `UPDATE git_repo_names SET channel_id = uid('x')`, "not have the readers of its repository"},
		{`CALL post('ann', 30360, NULL, '[]')`, "no longer scheduled"},
		{define + `DELETE FROM workflows`, "the workflow was deleted"},
		{`CALL post('ann', 9, 'ops', h('ops'), 'gone'); UPDATE events SET deleted_at = now() WHERE kind = 9;
CALL post('ann', 7, 'ops', jsonb_build_array(jsonb_build_array('e', hex('gone'))))`, "refers to a deleted message"},
		{"", "no imported event attaches it"},
		{attach + `UPDATE events SET deleted_at = now() WHERE kind = 9`, "no imported event attaches it"},
		{attach, "it is missing or damaged"}, // the file would be copied
		{attach + link, "a link would share it with readers"},
		{attach + link, "its link would share a file"},
	} {
		t.Run(tt[1], func(t *testing.T) {
			im := newCopier(t, source, tt[0])
			var events strings.Builder
			require.NoError(t, dryRun(t, im, relay, "closed.test", func() error {
				file := fmt.Sprintf("%x", sha256.Sum256([]byte("file")))
				require.NoError(t, im.bucket.Put(t.Context(), im.fileDir()+"/"+file+".json", strings.NewReader("{}"), 2))
				im.records.imported[recordKey{fileRecord, "", file}] = []byte{1}
				return errors.Join(im.eraseDeleted(t.Context()), im.copyFiles(t.Context()), im.writeEvents(t.Context(), &events))
			}))
			report, err := os.ReadFile(im.to.Report.File)
			require.NoError(t, err)
			require.Contains(t, string(report), tt[1])
			require.NotRegexp(t, "secret|state", events.String())
		})
	}
}

func TestHidesRepository_DistrustsAnHTag(t *testing.T) {
	t.Parallel()
	s := state{
		repositories: map[string]*repository{"site": {home: "lobby"}, "keys": {home: "vault"}, "gone": {}},
		private:      map[string]bool{"vault": true},
	}
	about := func(name string) nostr.Tag { return nostr.Tag{"a", s.repositories[name].address(name)} }
	parent := nostr.Tag{"e", nostr.ID{1}.String()}
	for name, tt := range map[string]struct {
		tags   nostr.Tags
		hidden bool
	}{
		"private, without the tag":  {nostr.Tags{about("keys"), parent}, false},
		"private, in its channel":   {nostr.Tags{about("keys"), parent, {"h", "vault"}}, false},
		"private, elsewhere":        {nostr.Tags{about("keys"), {"h", "lobby"}}, true},
		"open, elsewhere":           {nostr.Tags{about("site"), {"h", "vault"}}, false},
		"open and private":          {nostr.Tags{about("site"), about("keys"), {"h", "lobby"}}, true},
		"deleted":                   {nostr.Tags{about("gone"), {"h", "lobby"}}, true},
		"only a parent and the tag": {nostr.Tags{parent, {"h", "lobby"}}, true},
	} {
		require.Equal(t, tt.hidden, s.hidesRepository(&nostr.Event{Kind: nostr.KindGitPullRequest, Tags: tt.tags}), name)
	}
}

func TestUploadersOf_LimitsTheirNumber(t *testing.T) {
	t.Parallel()
	var mentions []mention
	for i := range byte(importer.MaxUploaders + 1) {
		mentions = append(mentions, mention{author: nostr.PubKey{i}, attaches: true})
	}
	uploaders, _ := uploadersOf(mentions)
	require.Len(t, uploaders, importer.MaxUploaders)
}
